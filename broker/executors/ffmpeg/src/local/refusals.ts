/** Says why a local job does not run or has failed, in the user's terms. */

import { accessSync, constants, realpathSync } from 'node:fs';
import { basename, dirname, isAbsolute, join } from 'node:path';
import { isSameFile } from '@reelhost/chunked/internal';
import type { LocalRunOrder } from '@reelhost/daemon/encodes/local-run';
import { pathExists, throwIfDiskError } from '@reelhost/daemon/fs/disk-errors';
import { failureReason } from '@reelhost/media';
import { shellWord } from '@reelhost/protocol/internal';
import { TaskError } from '@reelhost/sdk';
import type { ArgvAllowance } from '../core/argv/check.js';
import type { CommandModel } from '../core/argv/model.js';
import { guardedNames } from '../core/argv/overwriting.js';
import { foldedPath, parentOf } from '../core/argv/path-rules.js';
import { type Denial, localMessage } from '../core/argv/verdict.js';
import type { Programs } from '../probe/programs.js';
import { type LocalNames, realPath } from './local-names.js';
import { type RenamedArgv, withTypedNames } from './names.js';

/** End of the log that a failure carries; an error may have 16 KiB of details. */
const LOG_CHARACTERS = 4_000;
const NOT_ON_WHITELIST = /\[([\w,]+) @ \w+\] (?:\[error\] )?Format not on whitelist|Protocol '(\w+)' not on whitelist/;
const FOLDER_PATTERN = /[*?[{]|%\d{0,3}d/;

/**
 * Turns a denial into a local job's error. It rewords the message, because the user knows neither sessions nor the
 * files' new names.
 */
export function refusal(denial: Denial, renamed: RenamedArgv): TaskError {
  const { rule, argument, missing } = denial;
  if (rule === 'path.missing') {
    const name = missing ?? argument;
    const typed = withTypedNames(name, renamed);
    const folder = dirname(realPath(renamed.names, name));
    if (FOLDER_PATTERN.test(dirname(typed)) && !pathExists(folder)) {
      const text = `there is no folder ${dirname(typed)}, and the sandbox allows a pattern only in the last part of a path`;
      return new TaskError('argv_not_allowed', text, { details: { rule: 'pattern.folder' } });
    }
    const absent = `there is no file ${typed}${isAbsolute(typed) ? '' : ` in ${renamed.names.cwd}`}`;
    const isThere = pathExists(realPath(renamed.names, name));
    return new TaskError('input_missing', isThere ? `you may not read ${typed}` : absent);
  }
  const text =
    rule === 'path.scheme' ? 'the sandbox allows no URLs or protocols; use a local file' : localMessage(denial);
  return new TaskError('argv_not_allowed', withTypedNames(text, renamed), { details: { rule } });
}

/** Returns the error for an ffmpeg that ran and failed. */
export function failure(exitCode: number, log: string, argv: readonly string[] = []): TaskError {
  const cause = failureReason(log) ?? 'it logged no reason';
  const fix = ownWhitelistFix(log, argv);
  const details = { exitCode, stderrTail: log.slice(-LOG_CHARACTERS), ...(fix !== '' && { rule: 'whitelist.own' }) };
  return new TaskError('ffmpeg_failed', `ffmpeg ended with exit code ${exitCode}: ${cause}${fix}`, { details });
}

/** Returns the error of {@link failure}, with the problem of the host's GPU encoder appended. */
export function gpuFailure(exitCode: number, log: string, problem: string): TaskError {
  const { code, message, details = {} } = failure(exitCode, log);
  return new TaskError(code, `${message}; ${problem}`, { details });
}

/**
 * Returns a hint if ffmpeg refused a protocol or format because it is missing from the user's own whitelist option,
 * rather than from the executor's list. Otherwise it returns ''.
 */
function ownWhitelistFix(log: string, argv: readonly string[]): string {
  const [, formats, protocol] = NOT_ON_WHITELIST.exec(log) ?? [];
  const names = (formats ?? protocol)?.split(',');
  if (names === undefined) return '';
  const option = formats === undefined ? '-protocol_whitelist' : '-format_whitelist';
  const lists = argv.filter((_, at) => argv[at - 1] === option);
  const isLacking = lists.length > 0 && lists.every((list) => !list.split(',').some((name) => names.includes(name)));
  return isLacking ? `; add ${names[0]} to your ${option}` : '';
}

/** The paths of the outputs that ffmpeg overwrites only with -y. */
export function guardedOutputs(model: CommandModel, names: LocalNames): string[] {
  return guardedNames(model).map((name) => realPath(names, name));
}

/** Refuses, before the encode, an existing output that may not be replaced. @throws TaskError output_exists */
export function refuseTakenOutputs(model: CommandModel, names: LocalNames): void {
  const has = (flag: string): boolean => model.global.some(({ name }) => name === flag);
  for (const path of guardedOutputs(model, names).filter((path) => pathExists(path))) {
    const advice = has('n') ? 'use -y instead of -n' : 'add -y';
    if (!has('y')) throw new TaskError('output_exists', `${path} exists already; ${advice} to replace it`);
    try {
      accessSync(path, constants.W_OK);
    } catch (cause) {
      throwIfDiskError(cause);
      throw new TaskError('output_exists', `${path} is write-protected; name another output`, { cause });
    }
  }
}

/**
 * Refuses an output that is the same file as an input under another name. The validator misses two such cases: a name
 * in another letter case on some disks that ignore case, and an output pattern that reaches the input by another path.
 * An image sequence may be rewritten in place.
 * @param outputs absolute paths
 * @throws TaskError argv_not_allowed
 */
export function refuseReplacedInputs(outputs: readonly string[], verdict: ArgvAllowance, names: LocalNames): void {
  const guarded = guardedOutputs(verdict.model, names);
  const replaced = new Map<string, string[]>();
  for (const output of outputs.filter((path) => pathExists(path))) {
    // Find the path that the delivery will replace. The delivery follows a symbolic link only if the user named it as
    // an output, and leaves a file's other hard links as they are.
    const path = guarded.includes(output) ? realpathSync(output) : join(folderOf(output), basename(output));
    const key = foldedPath(basename(path));
    replaced.set(key, [...(replaced.get(key) ?? []), path]);
  }
  if (replaced.size === 0) return;
  const inPlace = rewrittenFolders(verdict.model, names);
  const inputs = verdict.inputs
    .filter((name) => !inPlace.includes(parentOf(name)))
    .map((name) => realPath(names, name))
    .filter((path) => pathExists(path))
    .map((path) => realpathSync(path));
  for (const input of inputs) {
    const output = replaced
      .get(foldedPath(basename(input)))
      ?.find((path) => isSameFile(dirname(path), dirname(input)) && isSameFile(path, input));
    if (output === undefined) continue;
    const clash =
      output === input
        ? `an output would overwrite the input ${input}`
        : `${output} would overwrite the input ${input}, because this disk takes both names for one file`;
    throw new TaskError('argv_not_allowed', `${clash}; write to another name`, {
      details: { rule: 'output.is-input' },
    });
  }
}

/** Returns the folders in which the command both reads an image sequence and writes one. */
function rewrittenFolders({ files }: CommandModel, names: LocalNames): string[] {
  const written = files
    .filter(({ role, kind, name }) => role === 'output' && kind === 'image' && name.includes('%'))
    .map(({ name }) => folderOf(realPath(names, name)));
  return files
    .filter(({ role, name }) => role === 'input' && /[%*?]/.test(name))
    .filter(({ name }) => written.includes(folderOf(realPath(names, name))))
    .map(({ name }) => parentOf(name));
}

function folderOf(path: string): string {
  return pathExists(dirname(path)) ? realpathSync(dirname(path)) : dirname(path);
}

/** A notice if the user's shell would run another ffmpeg than this host does. */
export function otherProgram({ ffmpeg }: LocalRunOrder, programs: Programs): { code: string; message: string }[] {
  const own = programs.wrappers?.ffmpeg?.path ?? programs.ffmpeg;
  if (ffmpeg === undefined || isSameFile(own, ffmpeg) || isSameFile(programs.ffmpeg, ffmpeg)) return [];
  const fix = `to switch, run "reelhost stop" and set REELHOST_FFMPEG=${shellWord(ffmpeg)}`;
  return [{ code: 'other_ffmpeg', message: `this host runs ${own}; ${fix}` }];
}
