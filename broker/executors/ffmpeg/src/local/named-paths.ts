/**
 * Finds the paths that a user's command names, and waits for their disks. It reads a list or a script only after the
 * disk of that file has answered. A word that merely looks like a path, such as a title, is not waited for.
 */
import { readFileSync, statSync } from 'node:fs';
import { dirname, isAbsolute } from 'node:path';
import { isStdin, isStdout } from '@reelhost/daemon/encodes/local-run';
import { MAX_GRAPH_CHARACTERS } from '@reelhost/media/filtergraph';
import { splitFfmpeg } from '../core/argv/command-line.js';
import { MAX_LIST_BYTES, parseConcatList } from '../core/argv/concat-list.js';
import { columnsFor } from '../core/argv/version.js';
import { renameInGraph } from './graph-names.js';
import type { JobDisks } from './job-disks.js';
import { isFile } from './local-names.js';
import { formatOf, isGraphScript, type Namer, renameOutput, renameValue } from './names.js';

/**
 * Adds the command's files to `disks`, and waits until their disks respond. It also waits once for the disk of `cwd`,
 * because the safe names for the files are looked up there.
 * @throws TaskError when the job is stopped
 */
export async function waitForNamedPaths(
  argv: readonly string[],
  cwd: string,
  version: string,
  disks: JobDisks,
): Promise<void> {
  const paths: string[] = [];
  const collect = (typed: string): string => {
    if (!isStdin(typed) && !isStdout(typed)) paths.push(absolute(typed, cwd));
    return typed;
  };
  const collector: Namer = { input: collect, inFolder: collect, folder: collect, output: collect };
  const columns = columnsFor(version);
  const split = splitFfmpeg(argv, true);
  const { files, global } = split.ok ? split.line : { files: [], global: [] };
  const options = [...global, ...files.flatMap((file) => file.options)];
  for (const option of options) if (option.value !== undefined) renameValue(option, option.value, collector, columns);
  for (const file of files) {
    if (file.kind !== 'input') renameOutput(file, collector);
    else if (formatOf(file) === 'lavfi') renameInGraph(file.name, collector, columns);
    else if (file.name.startsWith('concat:')) file.name.slice('concat:'.length).split('|').forEach(collect);
    else collect(file.name);
  }
  const scripts = options.filter(isGraphScript).map(({ value = '' }) => absolute(value, cwd));
  const named = [...paths.splice(0), ...scripts];
  disks.include(named);
  await disks.wait([cwd, ...named]);

  for (const script of scripts) renameInGraph(textOf(script, MAX_GRAPH_CHARACTERS), collector, columns);
  for (const file of files.filter((each) => each.kind === 'input' && formatOf(each) === 'concat')) {
    const path = absolute(file.name, cwd);
    const list = parseConcatList(textOf(path, MAX_LIST_BYTES));
    for (const { name } of list.ok ? list.files : [])
      paths.push(absolute(name, name.startsWith('file:') ? cwd : dirname(path)));
  }
  await disks.add(paths);
}

/** Makes a path absolute without normalising it, because `..` after a link leads to the parent of its target. */
export function absolute(typed: string, base: string): string {
  const name = typed.replace(/^file:/, '');
  return isAbsolute(name) ? name : `${base}/${name}`;
}

/** Returns a file's text, or '' if it is missing or too large, which the validator will refuse. */
function textOf(path: string, maxBytes: number): string {
  return isFile(path) && statSync(path).size <= maxBytes ? readFileSync(path, 'utf8') : '';
}
