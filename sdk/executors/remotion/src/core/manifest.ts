/** Decides whether the files of a `hydrate` can lie beside each other. */
import { readWorkspacePath } from '@reelhost/sdk/workspace-path';
import { allowingDash } from './workspace-names.js';

/** Lower than any character of a path, so that a folder's files come right after its own name in order. */
const SEPARATOR = '\0';

/** Why the paths do not fit together, or undefined. `a/b` and `a//b` are the same. */
export function manifestProblem(paths: readonly string[]): string | undefined {
  const files: string[] = [];
  for (const path of paths) {
    const read = readWorkspacePath(allowingDash(path));
    if (!read.ok) return `${shown(path)}: ${read.problem}`;
    if (read.parts.length === 0) return `${shown(path)}: it is the workspace itself`;
    files.push(read.parts.join(SEPARATOR));
  }
  files.sort();
  for (const [at, file] of files.entries()) {
    const next = files[at + 1];
    const name = shown(file.replaceAll(SEPARATOR, '/'));
    if (next === file) return `${name} is there twice`;
    if (next?.startsWith(file + SEPARATOR)) return `${name} is a file and a folder`;
  }
  return undefined;
}

function shown(path: string): string {
  return JSON.stringify(path.slice(0, 200));
}
