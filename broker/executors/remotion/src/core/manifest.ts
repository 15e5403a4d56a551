/** Decides which files a `hydrate` downloads, and checks that their paths do not conflict. */
import { readWorkspacePath } from '@reelhost/sdk/workspace-path';
import { allowingDash } from './workspace-names.js';

/** Sorts before every character of a path, so that a folder's files come directly after the folder's own name. */
const SEPARATOR = '\0';

/** Returns one entry per file, or why the paths are invalid. Of equal paths, like `a/b` and `./a//b`, the last wins. */
export function readManifest<File extends { readonly path: string }>(manifest: readonly File[]): File[] | string {
  const byName = new Map<string, File>();
  for (const file of manifest) {
    const read = readWorkspacePath(allowingDash(file.path));
    if (!read.ok) return `${shown(file.path)}: ${read.problem}`;
    if (read.parts.length === 0) return `${shown(file.path)}: it is the workspace itself`;
    byName.set(read.parts.join(SEPARATOR), file);
  }
  const names = [...byName.keys()].sort();
  const both = names.find((name, at) => names[at + 1]?.startsWith(name + SEPARATOR));
  if (both !== undefined) return `${shown(both.replaceAll(SEPARATOR, '/'))} is a file and a folder`;
  return [...byName.values()];
}

function shown(path: string): string {
  return JSON.stringify(path.slice(0, 200));
}
