/** Turns the names that a user gives to `--task` into task keys. */
import { COMMAND_TASKS } from '@reelhost/daemon/commands/command-order';
import { LOCAL_RUN_TASK } from '@reelhost/daemon/encodes/local-run-task';
import { nearest } from '@reelhost/daemon/nearest';
import { jobTypeOfTask } from '@reelhost/sdk';
import { CommandError, ExitCode } from '../../exit-codes.js';
import { type Broker, inspect } from '../connect/connection.js';
import { readHistory } from './history.js';

/** Short names for the built-in tasks. An owner's task with the same name takes precedence. */
const TASK_ALIASES: ReadonlyMap<string, readonly string[]> = new Map<string, readonly string[]>([
  ['run', [LOCAL_RUN_TASK]],
  ['ffmpeg', [LOCAL_RUN_TASK]],
  ['command', Object.values(COMMAND_TASKS)],
]);
/** How many of the newest jobs are searched for a task to suggest for a misspelt name. */
const JOBS_FOR_ADVICE = 500;

/**
 * Translates the task names that a user typed into the broker's task keys. A name is unknown if no executor serves it
 * and no job in the journal has it. While no host runs, such a name is accepted unless it resembles a known one.
 * @throws CommandError usage for an unknown name
 */
export async function taskKeys(client: Broker, names: readonly string[], hostRuns: boolean): Promise<string[]> {
  const served = (await inspect(client, 'runtimes')).data.flatMap(({ tasks }) => Object.keys(tasks));
  const isKnown = async (task: string): Promise<boolean> =>
    served.includes(task) || (await readHistory(client, { limit: 0, tasks: [task] })).isCut;
  const keysOf = async (name: string): Promise<readonly string[]> => {
    if (await isKnown(name)) return [name];
    const alias = TASK_ALIASES.get(name);
    if (alias !== undefined) return alias;
    if (/[^,],[^,]/.test(name)) return taskKeys(client, name.split(',').filter(Boolean), hostRuns);
    const remote = `reelbolt.${name}.v1`;
    if (await isKnown(remote)) return [remote];
    const recent = (await inspect(client, 'jobs', { limit: JOBS_FOR_ADVICE })).data.map(({ task }) => task);
    const known = [...new Set([...served, ...recent])].map((task) => jobTypeOfTask(task) ?? task);
    const meant = nearest(name.toLowerCase(), [...known, ...TASK_ALIASES.keys()]);
    // Accept the name while no host runs, because a task without jobs cannot then be distinguished from a wrong name.
    if (meant === undefined && !hostRuns) return [name];
    const advice = meant === undefined ? 'see: reelhost status' : `did you mean ${meant}?`;
    const problem = `no job has the task "${name}", and no executor serves it; ${advice}`;
    throw new CommandError(ExitCode.usage, problem);
  };
  return (await Promise.all(names.map(keysOf))).flat();
}
