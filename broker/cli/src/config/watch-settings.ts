/** Defines the settings of a watch and finds their faults, for a `[[watch]]` and for the flags of `reelhost watch`. */
import type { Fault, Settings } from '@reelhost/daemon/tasks/settings';
import { ffmpegWords, otherProgramProblem } from '../core/ffmpeg-words.js';
import { fieldsOf, textOf } from '../core/json-fields.js';
import { misspeltKeyFinder, type TaskKeys } from '../core/misspelt-keys.js';
import { gatewayProblem } from './sender-credential.js';
import type { WatchConfig } from './watch-table.js';

/** The keys of a `[[watch]]`, with absolute folders, and what the host adds to them. */
export interface WatchSettings extends Settings<WatchConfig, 'folder' | 'at_once'> {
  /** The arguments that each job needs, if the watch's task is a `[[task]]` of the same configuration. */
  readonly required?: readonly string[] | undefined;
  /** The keys that such a task takes, if the watch has `args`. */
  readonly taskKeys?: TaskKeys | undefined;
}

/** Returns the name under which the user has given a setting. */
export type KeyNamer = (key: string) => string;

export const asKey: KeyNamer = (key) => key;
export const asFlag: KeyNamer = (key) =>
  key === 'command' ? 'a command' : `--${key.replace(/_sec$/, '').replaceAll('_', '-')}`;

export const OWN_OUT = 'the results need a folder of their own, or they would be encoded again';

/** Returns the arguments of a task's job as JSON, with their placeholders. */
export function taskArgsOf({ args, out }: WatchSettings): string {
  return args ?? (out === undefined ? '{"file":"{in}"}' : '{"file":"{in}","out":"{out}"}');
}

/** Finds each fault that needs no disk. */
export function* watchFaults(watch: WatchSettings, named = asKey): Generator<Fault> {
  yield* combinationFaults(watch, named);
  const { folder, out, command, args, gateway, org, task, required = [] } = watch;
  if (out === folder) yield ['out', `is the watched folder; ${OWN_OUT}`];
  if (command !== undefined) {
    const instead = named === asKey ? 'name it in task' : 'reelhost watch FOLDER --task NAME';
    const problem = otherProgramProblem(command, instead);
    const words = ffmpegWords(command).join(' ');
    if (problem !== undefined) yield ['command', `cannot run: ${problem}`];
    else if (!words.includes('{in}') || !words.includes('{out}'))
      yield ['command', `must have {in} and {out}, as in -i {in} -c:v libx265 {out}.mkv${unknownIn(words)}`];
  }
  if (args !== undefined && !/\{(?:in|name)\}/.test(args))
    yield ['args', `must name the file with {in} or {name}${unknownIn(args)}`];
  if (args?.includes('{out}') && out === undefined) yield ['args', `has {out}, which needs ${named('out')}`];
  const values = fieldsOf(JSON.parse(taskArgsOf(watch)));
  // The argument `out` names the result. With an unknown placeholder and no known one, all results would get one name.
  const result = out === undefined || args?.includes('{out}') ? '' : (textOf(values['out']) ?? '');
  if (!/\{(?:in|name)\}/.test(result) && unknownIn(result) !== '')
    yield ['args', `must name the result with {out}${unknownIn(result)}`];
  const missing = required.filter((name) => !Object.hasOwn(values, name));
  if (missing.length > 0) yield ['args', `must have "${missing.join('", "')}", which the task ${task} needs`];
  if (watch.taskKeys !== undefined) yield* misspeltKeyFaults(watch, watch.taskKeys);
  const problem = gateway === undefined ? undefined : gatewayProblem(gateway);
  if (problem !== undefined) yield ['gateway', problem];
  if (org?.trim() === '') yield ['org', 'needs the name of an organisation'];
}

/** Finds a key of `args` with which each file would get the task's default in place of that key's value. */
export function* misspeltKeyFaults({ args, task }: WatchSettings, keys: TaskKeys): Generator<Fault> {
  const misspelt = args === undefined ? undefined : misspeltKeyFinder(keys)(fieldsOf(JSON.parse(args)));
  if (misspelt === undefined) return;
  const [key, meant] = [misspelt.key, misspelt.meant].map((name) => JSON.stringify(name));
  yield ['args', `has ${key}, but the task ${task} takes ${meant}; correct the key, or give ${meant} too`];
}

/** Finds the keys that lack or exclude another. These faults make the whole configuration invalid, also at a start. */
export function* combinationFaults(watch: WatchSettings, named = asKey): Generator<Fault> {
  const { preset, command, task, gateway } = watch;
  if ([preset, command, task].filter((kind) => kind !== undefined).length !== 1)
    return yield ['', `give either ${named('preset')} or ${named('command')}, or ${named('task')}`];
  if (task === undefined && watch.out === undefined) yield ['out', 'is missing; name the folder for the results'];
  if (task === undefined && watch.args !== undefined) yield ['args', 'applies only to a task'];
  for (const key of ['allow_damaged', 'chunk', 'gateway'] as const)
    if (task !== undefined && watch[key]) yield [key, 'does not apply to a task'];
  for (const key of ['token_file', 'ca_file', 'org'] as const)
    if (gateway === undefined && watch[key] !== undefined) yield [key, `needs ${named('gateway')}`];
}

/**
 * Names a word in braces that may be a mistyped placeholder. Beside the needed placeholders such a word is no fault,
 * because it stays text, as `%{pts}` must for a filter.
 */
function unknownIn(text: string): string {
  const [word] = /(?<![$%])\{(?!(?:in|out)\})\w+\}/.exec(text) ?? [];
  return word === undefined ? '' : `; ${word} is no placeholder here`;
}
