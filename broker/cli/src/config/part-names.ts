/**
 * Resolves the component names that users give to `restart` and `logs`. A short name, such as `stt`, is derived from
 * the full name, such as `executor stt 2`, because the log records only full names.
 */
import { COMMAND_TASKS } from '@reelhost/daemon/commands/command-order';
import { nearest } from '@reelhost/daemon/nearest';
import { CommandError, ExitCode } from '../exit-codes.js';
import { COMMAND_PARTS, OFFER_PARTS } from './part.js';

/** Tests the full name of a component, such as `executor stt 2`. */
export type PartTest = (name: string) => boolean;

/**
 * Maps the components that run queued commands and offered tasks to their executor names at the broker. These
 * components have no `[[task]]` or `[[executor]]` of their own in the configuration.
 */
const IMPLIED_EXECUTORS: ReadonlyMap<string, string> = new Map([
  [COMMAND_PARTS.plain, `task:${COMMAND_TASKS.plain}`],
  [COMMAND_PARTS.withUses, `task:${COMMAND_TASKS.withUses}`],
  ...Object.entries(OFFER_PARTS),
]);

/**
 * Looks up a name that the user typed among the full names in `names`, and returns a test for the components that it
 * selects. `wanted` may be `stt` for all processes of that executor, `stt.2` for one of them, or a full name such as
 * `task transcribe`. A test for a whole executor also accepts its processes that `names` does not list.
 * @returns undefined for an unknown name
 * @throws CommandError usage for an ambiguous name
 */
export function findParts(wanted: string, names: readonly string[]): PartTest | undefined {
  const isFull: PartTest = (name) => name === wanted || blockOf(name) === wanted;
  // A first process has no number if the executor has had no other before a reload.
  const isFirst: PartTest = (name) => name === `executor ${shortName(name)}` && wanted === `${shortName(name)}.1`;
  const isShort: PartTest = (name) => shortName(name) === wanted || executorOf(name) === wanted || isFirst(name);
  const isNamed = names.some(isFull) ? isFull : isShort;
  const blocks = [...new Set(names.filter(isNamed).map(blockOf))];
  if (blocks.length > 1)
    throw new CommandError(ExitCode.usage, `"${wanted}" is ambiguous; name "${blocks.join('" or "')}"`);
  return blocks.length === 0 ? undefined : (name) => isNamed(name) && blockOf(name) === blocks[0];
}

/** The error for a name that {@link findParts} does not know. `advice` is shown if no name is similar. */
export function unknownPartError(
  wanted: string,
  names: readonly string[],
  subject: string,
  advice: string,
): CommandError {
  const known = [...new Set(names.map(shortName))];
  const meant = nearest(wanted, known);
  const others = known.length === 0 ? '' : `, only ${known.join(', ')}`;
  const next = meant === undefined ? advice : `did you mean ${meant}?`;
  return new CommandError(ExitCode.usage, `${subject} has no "${wanted}"${others}; ${next}`);
}

/** Returns a component's name without its kind and its process number, such as `stt` for `executor stt 2`. */
export function shortName(name: string): string {
  return blockOf(name).replace(/^(?:executor|task|watch) /, '');
}

function blockOf(name: string): string {
  return name.startsWith('executor ') ? name.split(' ', 2).join(' ') : name;
}

/** Returns the name by which the broker knows a component, or undefined if the component is not an executor. */
function executorOf(name: string): string | undefined {
  if (name.startsWith('executor ')) return name.split(' ').slice(1).join('.');
  return name.startsWith('task ') ? name.replace(' ', ':') : IMPLIED_EXECUTORS.get(name);
}
