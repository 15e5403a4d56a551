/**
 * Reads and declares what a schedule runs: a task, or a command. A command's order is stored once, and the broker
 * copies it for each job.
 */

import { randomBytes } from 'node:crypto';
import { basename } from 'node:path';
import { readOrderedCommand } from '@reelhost/daemon/commands/command-order';
import { commandLine, SCHEDULE_ORDER_PREFIX, scheduleOrderArgs, scheduleOrderId } from '@reelhost/protocol/internal';
import { type BrokerClient, raw } from '@reelhost/sdk';
import { requireStateDir } from '../client/connect/connection.js';
import { submitter } from '../client/jobs/job-options.js';
import type { ScheduleEntry } from '../client/jobs/schedule-list.js';
import { requireUtf8Arguments } from '../config/utf8-names.js';
import { CommandError, ExitCode } from '../exit-codes.js';
import { type CommandFlags, commandOrder, refuseOutputs, serveCommands } from '../submit/command-job.js';
import { refuseDescriptorsIn } from '../submit/descriptor-paths.js';
import { requireDemands } from '../submit/job-demands.js';
import { type EnvFlags, namesOf, readEnvFlags, warnOfScheduledValues } from '../submit/job-variables.js';
import { readOperands } from '../submit/operands.js';
import { withOrder } from '../submit/order-writer.js';
import { lookUpTask, requireArguments } from '../submit/task-host.js';
import { meansTask, refuseCommandAsTask } from '../submit/task-or-command.js';
import { checkUnusedKeys } from '../submit/unused-keys.js';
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
  if (isAfterSeparator && !(await meansTask(words, env, flags, openHost)))
    return scheduledCommand(words, env, flags, openHost);
  if (namesOf(env).length > 0)
    throw new CommandError(ExitCode.usage, 'a schedule takes --env only for a command, which goes after "--"');
  refuseOutputs(flags);
  const [task = '', ...operands] = words;
  const argsFor = await readOperands(task, operands);
  const declare = async (declaration: Declaration): Promise<void> => {
    const client = await openHost();
    const facts = await lookUpTask(client, task);
    await refuseCommandAsTask(client, words, facts, 'schedules add');
    const args = argsFor(facts);
    checkUnusedKeys(task, facts, [{ args }]);
    requireArguments(task, facts, args);
    refuseDescriptorsIn(args.text);
    const request = { ...declaration, ...submitter(), task, args };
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

function scheduledCommand(
  argv: readonly string[],
  env: EnvFlags,
  flags: CommandFlags,
  openHost: OpenHost,
): ScheduledWork {
  requireUtf8Arguments();
  const order = { ...commandOrder(argv, env, flags), stdin: undefined };
  const declare = async (declaration: Declaration, before: ScheduleEntry | undefined): Promise<void> => {
    const client = await openHost();
    const orderId = SCHEDULE_ORDER_PREFIX + randomBytes(16).toString('hex');
    const request = { ...declaration, task: await serveCommands(client, flags), args: raw(scheduleOrderArgs(orderId)) };
    await requireDemands(client, request, undefined, env.templates);
    // Each declaration stores a new order, so without `keepTimes` the broker would see a new schedule, and an interval
    // schedule would fire at once.
    const times = before !== undefined && runsCommand(client, before, argv) && { keepTimes: true };
    await withOrder(client, order, (submit) => submit(() => client.schedule({ ...request, ...times }), orderId));
  };
  return { name: basename(argv[0] ?? ''), declare };
}

/** Whether the schedule runs this command in the current folder. */
function runsCommand(client: BrokerClient, schedule: ScheduleEntry, argv: readonly string[]): boolean {
  const { command, cwd } = withCommand(schedule, requireStateDir(client));
  return command === commandLine(argv) && cwd === process.cwd();
}
