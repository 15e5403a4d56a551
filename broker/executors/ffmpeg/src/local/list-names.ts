/**
 * Makes a copy of a concat list with safe file names, if the list names files outside its folder, or has names that
 * ffmpeg would misread. The user's list is not changed. Any other problem in the list is left to the validator.
 */
import { readFileSync, statSync, writeFileSync } from 'node:fs';
import { basename, dirname } from 'node:path';
import { MAX_LIST_BYTES, parseConcatList } from '../core/argv/concat-list.js';
import { pathProblem } from '../core/argv/path-rules.js';
import { isUrl, type NewNames } from './local-names.js';

/** Writes the copy to `target`. @returns its path, or undefined when the list can be used as it is */
export function renameInList(path: string, target: string, names: NewNames): string | undefined {
  if (statSync(path).size > MAX_LIST_BYTES) return undefined;
  const text = readFileSync(path, 'utf8');
  const list = parseConcatList(text);
  if (!list.ok || list.files.every(({ name }) => isPlain(name))) return undefined;
  const lines = text.split(/\r\n|\n|\r/);
  for (const { name, line } of list.files.filter(({ name }) => !isUrl(name))) {
    // Resolve a `file:` entry against the working directory, because ffmpeg does not take it as relative to the list.
    const file = names.pathOf(name, name.startsWith('file:') ? names.cwd : dirname(path));
    const base = basename(file);
    const safe = isPlain(base) ? `${names.folder(dirname(file))}/${base}` : names.file(file, name);
    lines[line - 1] = `file '${safe}'`;
  }
  writeFileSync(target, lines.join('\n'), { mode: 0o600 });
  return target;
}

function isPlain(name: string): boolean {
  return pathProblem(name) === undefined && !/['%*?[\]{}]/.test(name);
}
