/**
 * Decides whether the words after `submit --` name a task or a command. `TASK JSON` means a task, whose job may wait
 * for an executor that connects later. A name alone means a task if the host or its journal knows that task, and
 * otherwise a command.
 */
import { existsSync, statSync } from 'node:fs';
import { commandLine } from '@reelhost/protocol/internal';
import type { BrokerClient } from '@reelhost/sdk';
import { inspect } from '../client/connect/connection.js';
import { readHistory } from '../client/jobs/history.js';
import { readSchedules } from '../client/jobs/schedule-list.js';
import { CommandError, ExitCode } from '../exit-codes.js';
import { printNotice } from '../terminal/terminal.js';
import { isJsonObject } from './arguments.js';
import { type CommandFlags, SHELL_TEXT, whyNoProgram } from './command-job.js';
import { type EnvFlags, namesOf } from './job-variables.js';
import { lookUpTask, type TaskFacts } from './task-host.js';

/** Flags that suggest a command where the words alone could also name a task. */
const COMMAND_FLAGS = ['stdin', 'follow', 'at', 'runIf', 'outputs', 'noOutputs', 'mergeOutput'] as const;
/** Matches a versioned task name, such as `acme.transcribe.v1`. */
const VERSIONED_KEY = /^[\w.-]+\.v\d+$/;
const JSON_OPERAND = /^\s*\{|^-$/;
const PATH_START = /^[.~]{0,2}\//;
/** If the broker has not recorded a name as a task, this many of the newest jobs with that task name are checked. */
const JOBS_READ = 100;

type TaskFlags = CommandFlags & { readonly jsonl?: string; readonly stdin?: string; readonly follow?: boolean };

/** Whether the words name a task. */
export async function meansTask(
  words: readonly string[],
  env: EnvFlags,
  flags: TaskFlags,
  openHost: () => Promise<BrokerClient>,
): Promise<boolean> {
  const [name = '', json] = words;
  const { jsonl, stdin } = flags;
  if (name === '' || words.length > 2 || (json !== undefined && !JSON_OPERAND.test(json))) return false;
  const hasArguments = (json ?? jsonl) !== undefined;
  const suggestsCommand = namesOf(env).length > 0 || COMMAND_FLAGS.some((flag) => flags[flag] !== undefined);
  if (whyNoProgram(name, env) !== null) {
    if (hasArguments ? !PATH_START.test(name) : !suggestsCommand && VERSIONED_KEY.test(name)) return true;
    const client = await openHost();
    const facts = await lookUpTask(client, name);
    if (facts.isNamed || (!suggestsCommand && mayBeLoading(name, facts))) return true;
    return (await journalUse(client, name)) !== 'none';
  }
  if (jsonl === undefined && (stdin !== undefined || namesOf(env).length > 0)) return false;
  const hasTaskArguments = json === undefined ? hasArguments : json === '-' || isJsonObject(json);
  if (suggestsCommand || !hasTaskArguments || name.includes('/')) {
    const client = await openHost();
    const { isNamed, isForeign, required } = await lookUpTask(client, name);
    if (!hasArguments && required.length > 0) return false;
    const use = isForeign ? 'foreign' : isNamed ? 'served' : await journalUse(client, name);
    if (use === 'none') return false;
    if (use !== 'served') {
      const task = use === 'foreign' ? 'of another user of the socket' : 'that waits for an executor';
      const advice = `for the task, leave out "--"; for the program, write: -- env ${commandLine(words)}`;
      throw new CommandError(ExitCode.usage, `${name} is a program, and also a task ${task}; ${advice}`);
    }
  }
  printNotice(
    `note: this submits the task ${name}; for the program, write: -- env ${name}${json === undefined ? '' : ' …'}`,
  );
  return true;
}

/**
 * Refuses a file or a whole command line in place of a task's name, because its job would wait for ever. A task that
 * really has such a name passes if it is known, or if its arguments follow.
 * @param hasJsonl whether the arguments come from `--jsonl`
 * @throws CommandError usage
 */
export async function refuseCommandAsTask(
  client: BrokerClient,
  words: readonly string[],
  facts: TaskFacts,
  command: 'submit' | 'schedules add',
  hasJsonl = false,
): Promise<void> {
  if (facts.isNamed) return;
  const [name = '', ...operands] = words;
  const hasJson = hasJsonl || JSON_OPERAND.test(operands[0] ?? '');
  let advice: string;
  const submit = `reelhost ${command}${command === 'submit' ? '' : ' …'} --`;
  if ((!hasJson || PATH_START.test(name)) && !mayBeLoading(name, facts) && isFile(name))
    advice = `to run the file, write: ${submit} ${commandLine([name.includes('/') ? name : `./${name}`, ...operands])}`;
  else if (!hasJsonl && operands.length === 0 && /[\s|&;]/.test(name))
    advice = `to run it in a shell, write: ${submit} sh -c ${commandLine([name])}`;
  else return;
  if ((await journalUse(client, name)) === 'served') return;
  throw new CommandError(ExitCode.usage, `this host has no task of that name; ${advice}`);
}

function isFile(path: string): boolean {
  return existsSync(path) && statSync(path).isFile();
}

/** Whether the name may be a task of an executor that is starting for the first time, and has not registered yet. */
function mayBeLoading(name: string, { parts }: TaskFacts): boolean {
  const isStarting = parts.some(({ restarts, phase }) => restarts === 0 && phase === 'running');
  return isStarting && !SHELL_TEXT.test(name) && !/[/=]/.test(name);
}

/**
 * Finds out from the journal whether the name has been used as a task.
 *
 * `awaited` means that jobs or schedules name the task but none has run, so they may come from a forgotten `--`.
 * `foreign` means that another user was involved in each job that has run. That user must not be able to turn the
 * owner's command into a task.
 */
async function journalUse(client: BrokerClient, task: string): Promise<'served' | 'foreign' | 'awaited' | 'none'> {
  if ((await inspect(client, 'tasks', { tasks: [task] })).data.includes(task)) return 'served';
  const { jobs } = await readHistory(client, { limit: JOBS_READ, tasks: [task] });
  if (jobs.some(({ startedAt }) => startedAt !== null)) {
    const { data } = await inspect(client, 'jobs', { limit: JOBS_READ, tasks: [task] });
    const started = data.filter(({ started_at }) => started_at);
    return started.length > 0 && started.every(({ foreign }) => foreign) ? 'foreign' : 'served';
  }
  if (jobs.some(({ state }) => state === 'waiting')) return 'awaited';
  return (await readSchedules(client)).some((schedule) => schedule.task === task) ? 'awaited' : 'none';
}

/**
 * Adds a hint to the warning about an unknown task. After `--` the name may be a misspelt program, and otherwise the
 * user may have forgotten `--`.
 */
export function withCommandHint(
  warning: string,
  words: readonly string[],
  isAfterSeparator: boolean,
  env: EnvFlags,
): string {
  const problem = whyNoProgram(words[0] ?? '', env);
  if (isAfterSeparator) return problem === null ? warning : `${problem}, so it is submitted as a task\nBut ${warning}`;
  return problem === null
    ? `${warning}\nTo run the program: reelhost submit -- ${words.length === 1 ? 'env ' : ''}${commandLine(words)}`
    : warning;
}
