/** Prepares the hidden folder in which a local job runs, and lists the files that ffmpeg has written there. */

import { lstatSync, mkdirSync, readdirSync, realpathSync, symlinkSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { isSameFile } from '@reelhost/chunked/internal';
import { pathExists, throwIfDiskError } from '@reelhost/daemon/fs/disk-errors';
import { walkTree } from '@reelhost/daemon/fs/folder-tree';
import { fullDiskCode } from '@reelhost/protocol/internal';
import { TaskError } from '@reelhost/sdk';
import type { ArgvAllowance } from '../core/argv/check.js';
import { DEFAULT_FILES } from '../core/argv/filter-review.js';
import { STATS_PARAMETER } from '../core/argv/local-policy.js';
import { foldedPath, normalPath, parentOf } from '../core/argv/path-rules.js';
import type { Sandbox, ShownFile } from '../sandbox/sandbox.js';
import { copyContent } from './file-copy.js';
import { holdsLinks } from './linked-inputs.js';
import { type LocalNames, MANY_FILES, realPath } from './local-names.js';

/**
 * The maximum number of files and folders that the sandbox exposes separately. bubblewrap takes 9,000 arguments, and
 * each file needs three.
 */
const MAX_SHOWN_FILES = 2_500;
/** Matches the suffixes that ffmpeg and its encoders append to the `-passlogfile` prefix, such as `-0.log.mbtree`. */
const PASS_LOG = /^(?:-\d+)?\.log(?:\.mbtree|\.cutree)?$/;

/** Returns the folder or its nearest existing parent. The missing folders are created when the output is complete. */
export function existing(folder: string): string {
  return pathExists(folder) ? folder : existing(dirname(folder));
}

/**
 * Creates the work folder, which inherits the group and default ACL of its parent, and the subfolders for the outputs.
 * @returns the files that ffmpeg may read
 */
export function prepareFolder(
  folder: string,
  verdict: ArgvAllowance,
  names: LocalNames,
  stateDir?: string,
): ShownFile[] {
  try {
    mkdirSync(folder, { mode: 0o700 });
    for (const name of verdict.outputs) {
      const parts = parentOf(name).split('/');
      // Do not create folders whose names contain a field such as `%v`, because the muxer creates those itself.
      const isTemplate = (part: string): boolean => /%\d{0,3}[A-Za-z]/.test(part);
      const end = pathExists(realPath(names, parentOf(name))) ? -1 : parts.findIndex(isTemplate);
      mkdirSync(join(folder, ...(end < 0 ? parts : parts.slice(0, end))), { recursive: true });
    }
  } catch (error) {
    throwIfDiskError(error);
    const code = fullDiskCode(error) ?? (error as NodeJS.ErrnoException).code;
    throw new TaskError('output_folder', `cannot write in ${dirname(folder)} (${code})`, { cause: error });
  }
  const read = new Set([...inputsOf(verdict, names, stateDir), ...passLogs('2', verdict, names)]);
  if (read.size > MAX_SHOWN_FILES) {
    const message = `the sandbox can expose ${MAX_SHOWN_FILES} separate files; put them in a subfolder, without links`;
    throw new TaskError('argv_not_allowed', message, { details: { rule: 'demand.inputs' } });
  }
  return [...read].map((name) => ({ name, path: realpathSync(realPath(names, name)) }));
}

/** A work folder from {@link prepareFolder}. */
export interface WorkFolder {
  readonly folder: string;
  readonly verdict: ArgvAllowance;
  readonly names: LocalNames;
  readonly shown: readonly ShownFile[];
}

/**
 * Links the inputs into the work folder, unless the sandbox mounts them itself. If the work folder cannot hold symbolic
 * links, they go into a folder under `scratch` instead (see linked-inputs.ts).
 * @param scratch a private folder of the host
 * @returns the folder under `scratch`, or undefined if it was not needed
 */
export async function placeInputs(work: WorkFolder, sandbox: Sandbox, scratch: string): Promise<string | undefined> {
  const { folder, verdict, names, shown } = work;
  const links = sandbox.showsFiles || holdsLinks(folder) ? undefined : join(scratch, 'inputs');
  // Copy the earlier pass's logs for `-pass 3` instead of exposing them read-only, because that pass rewrites them.
  const copied = [...passLogs('3', verdict, names), ...(links === undefined ? [] : unnamedInputs(verdict, names))];
  for (const name of new Set(copied)) await copyContent(realPath(names, name), join(folder, name));
  if (!sandbox.showsFiles) linkFiles(links ?? folder, shown);
  return links;
}

/** The files that ffmpeg looks for in the work folder although no argument names them. */
function unnamedInputs(verdict: ArgvAllowance, names: LocalNames): string[] {
  const defaults = Object.values(DEFAULT_FILES).map(({ name }) => name);
  return [...passLogs('2', verdict, names), ...verdict.inputs.filter((name) => defaults.includes(name))];
}

/** Links each file into the folder, under its name. */
export function linkFiles(folder: string, files: readonly ShownFile[]): void {
  for (const { name, path } of files) {
    mkdirSync(join(folder, parentOf(name)), { recursive: true });
    symlinkSync(path, join(folder, name));
  }
}

/**
 * Returns the files that the command reads. A folder with many of them is returned instead of its files, unless it
 * contains the host's state directory.
 */
function inputsOf({ inputs, outputs }: ArgvAllowance, names: LocalNames, stateDir: string | undefined): string[] {
  const counts = new Map<string, number>();
  for (const name of inputs) counts.set(parentOf(name), (counts.get(parentOf(name)) ?? 0) + 1);
  // A link or a renamed file must be exposed by itself, because ffmpeg would not find it if only its folder were.
  const isApart = (name: string): boolean =>
    Object.hasOwn(names.given, name) || lstatSync(realPath(names, name)).isSymbolicLink();
  const apart = [...outputs, ...inputs.filter(isApart)].map(foldedPath);
  const whole = [...counts]
    .filter(
      ([folder, count]) => count >= MANY_FILES && !apart.some((name) => name.startsWith(`${foldedPath(folder)}/`)),
    )
    .map(([folder]) => folder)
    .filter((folder) => !`${stateDir ?? ''}/`.startsWith(join(realpathSync(realPath(names, folder)), '/')))
    .sort();
  return inputs.map((name) => whole.find((folder) => name.startsWith(`${folder}/`)) ?? name);
}

/**
 * Returns the log files of an earlier encoding pass, or none unless the command runs pass number `pass`. It treats each
 * entry of `outputs` as a possible prefix of log names, because the validator lists that prefix as an output.
 */
function passLogs(pass: string, { outputs, model }: ArgvAllowance, names: LocalNames): string[] {
  const options = model.files.flatMap((file) => file.options);
  const parameters = options.filter(({ name }) => /params$|opts$/.test(name)).map(({ words }) => words[1] ?? '');
  const isPass =
    options.some(({ name, words }) => name === 'pass' && words[1] === pass) ||
    parameters.some((text) => text.split(':').includes(`pass=${pass}`));
  if (!isPass) return [];
  const named = parameters
    .flatMap((text) => [...text.matchAll(STATS_PARAMETER)])
    .flatMap(([, log = '']) => ['', '.mbtree', '.cutree'].map((suffix) => normalPath(log) + suffix));
  const derived = outputs.flatMap((prefix) => {
    const path = realPath(names, prefix);
    return (pathExists(dirname(path)) ? readdirSync(dirname(path)) : [])
      .filter((name) => name.startsWith(basename(path)) && PASS_LOG.test(name.slice(basename(path).length)))
      .map((name) => join(parentOf(prefix), name));
  });
  return [...named.filter((name) => pathExists(realPath(names, name))), ...derived];
}

/**
 * Returns the regular files that ffmpeg has written. It omits the empty file that the sandbox leaves in the work folder
 * for each mounted input.
 */
export async function madeFiles(folder: string, shown: readonly ShownFile[]): Promise<string[]> {
  const inputs = new Set(shown.map(({ name }) => name));
  const isShown = (name: string): boolean => name !== '' && (inputs.has(name) || isShown(parentOf(name)));
  // Recognise an input in any letter case. A disk that ignores case lists the input dcim/a.mp4 as DCIM/a.mp4 if an
  // output has created the folder DCIM.
  const spellings = new Map([...inputs].map((name) => [foldedPath(name), join(folder, name)]));
  const made: string[] = [];
  await walkTree(folder, { entries: Number.POSITIVE_INFINITY, depth: 64 }, ({ path, stats }) => {
    const name = Buffer.from(path, 'latin1').toString('utf8');
    if (!stats.isFile() || isShown(name)) return;
    const input = spellings.get(foldedPath(name));
    if (input === undefined || !isSameFile(input, join(folder, name))) made.push(name);
  });
  return made.sort();
}
