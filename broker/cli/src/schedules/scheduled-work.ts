/**
 * Reads and declares what a schedule runs: a task, or a command. A command's order is stored once, and the broker
 * copies it for each job.
 */

import { randomBytes } from 'node:crypto';
import { basename } from 'node:path';
import { readOrderedCommand } from '@reelhost/daemon/contracts/command-order';
import {
  commandLine,
  isOlderThan,
  SCHEDULE_ORDER_PREFIX,
  scheduleOrderArgs,
  scheduleOrderId,
} from '@reelhost/protocol/internal';
import { type BrokerClient, raw } from '@reelhost/sdk';
import { requireStateDir } from '../client/connect/connection.js';
import { olderHostError } from '../client/connect/older-host.js';
import { submitter } from '../client/jobs/job-options.js';
import type { ScheduleEntry } from '../client/jobs/schedule-list.js';
import { CommandError, ExitCode } from '../exit-codes.js';
import { hasUndecodedArgument } from '../run/environment.js';
import { type CommandFlags, commandOrder, refuseOutputs, serveCommands } from '../submit/command-job.js';
import { refuseDescriptorsIn } from '../submit/descriptor-paths.js';
import { requireDemands } from '../submit/job-demands.js';
import { type EnvFlags, namesOf, readEnvFlags, warnOfScheduledValues } from '../submit/job-variables.js';
import { readOperands } from '../submit/operands.js';
import { withOrder } from '../submit/order-writer.js';
import { lookUpTask, requireArguments } from '../submit/task-host.js';
import { meansTask } from '../submit/task-or-command.js';
import { printNotice } from '../terminal/terminal.js';

type Declaration = Omit<Parameters<BrokerClient['schedule']>[0], 'task' | 'args'>;
type OpenHost = () => Promise<BrokerClient>;

export interface ScheduledWork {
  /** The schedule's default name. */
  readonly name: string;
  /** Declares the schedule at the broker. `before` is the existing schedule of that name, if any. */
  declare(declaration: Declaration, before: ScheduleEntry | undefined): Promise<void>;
}

/** Parses the words of `schedules add` into a task or a command, as `submit` does. @throws CommandError */
export async function readScheduledWork(
  words: readonly string[],
  isAfterSeparator: boolean,
  flags: CommandFlags & { readonly env?: readonly string[] },
  openHost: OpenHost,
): Promise<ScheduledWork> {
  const env = readEnvFlags(flags.env);
  if (isAfterSeparator && !(await meansScheduledTask(words, env, flags, openHost)))
    return scheduledCommand(words, env, flags, openHost);
  if (namesOf(env).length > 0)
    throw new CommandError(ExitCode.usage, 'a schedule takes --env only for a command, which goes after "--"');
  refuseOutputs(flags);
  const [task = '', ...operands] = words;
  const argsFor = await readOperands(task, operands);
  const declare = async (declaration: Declaration): Promise<void> => {
    const client = await openHost();
    const facts = await lookUpTask(client, task);
    const args = argsFor(facts);
    requireArguments(task, facts, args);
    refuseDescriptorsIn(args.text);
    const request = { ...declaration, ...submitter(client), task, args };
    await requireDemands(client, request, facts.demands);
    await client.schedule(request);
    if (facts.warning !== undefined) printNotice(`warning: ${facts.warning}`);
    warnOfScheduledValues(facts);
  };
  return { name: task, declare };
}

/** Adds the command line and folder of a scheduled command. Only the host's owner can read them. */
export function withCommand(
  entry: ScheduleEntry,
  stateDir: string,
): ScheduleEntry & {
  /** The command line, if the schedule runs a command. */
  command?: string;
  cwd?: string;
} {
  const orderId = scheduleOrderId(JSON.stringify(entry.args));
  const order = orderId === undefined ? null : readOrderedCommand(stateDir, orderId);
  return order === null ? entry : { ...entry, command: commandLine(order.argv), cwd: order.cwd };
}

/**
 * Whether the words after `--` name a task rather than a command. Unlike `submit`, this also accepts the form
 * `-- TASK key=value`, because `schedules add` accepted it in 0.3.0.
 */
async function meansScheduledTask(
  words: readonly string[],
  env: EnvFlags,
  flags: CommandFlags,
  openHost: OpenHost,
): Promise<boolean> {
  if (await meansTask(words, env, flags, openHost)) return true;
  const [name = '', ...operands] = words;
  const hasOperands = operands.length > 0 && !operands.some((word) => word.startsWith('-'));
  return hasOperands && meansTask([name], env, flags, openHost, true);
}

function scheduledCommand(
  argv: readonly string[],
  env: EnvFlags,
  flags: CommandFlags,
  openHost: OpenHost,
): ScheduledWork {
  if (hasUndecodedArgument())
    throw new CommandError(ExitCode.usage, 'an argument is not UTF-8, which all arguments of a job must be');
  const order = { ...commandOrder(argv, env, flags), stdin: undefined };
  const declare = async (declaration: Declaration, before: ScheduleEntry | undefined): Promise<void> => {
    const client = await openHost();
    // Refuse a broker before 0.4.0, which would accept the schedule and then fail each of its jobs.
    if (isOlderThan(client.terms.brokerVersion, '0.4')) throw olderHostError('scheduled commands');
    const orderId = SCHEDULE_ORDER_PREFIX + randomBytes(16).toString('hex');
    const request = { ...declaration, task: await serveCommands(client, flags), args: raw(scheduleOrderArgs(orderId)) };
    await requireDemands(client, request, undefined, env.templates);
    const times = before && keptTimes(client, before, argv, declaration);
    await withOrder(client, order, (submit) => submit(() => client.schedule({ ...request, ...times }), orderId));
  };
  return { name: basename(argv[0] ?? ''), declare };
}

/**
 * Returns the options that keep a schedule's times when the same command is declared again. Each declaration stores a
 * new order, so without them the broker would see a new schedule, and an interval schedule would fire at once.
 */
function keptTimes(
  client: BrokerClient,
  before: ScheduleEntry,
  argv: readonly string[],
  declaration: Declaration,
): Pick<Declaration, 'keepTimes' | 'startAt'> {
  const { command, cwd, everyMs, nextAt } = withCommand(before, requireStateDir(client));
  if (command !== commandLine(argv) || cwd !== process.cwd()) return {};
  if (!isOlderThan(client.terms.brokerVersion, '0.7')) return { keepTimes: true };
  // A broker before 0.7.0 lacks `keepTimes`. A start time has the same effect, unless the clock is wrong.
  return everyMs === declaration.everyMs && nextAt !== null ? { startAt: Date.parse(nextAt) } : {};
}
