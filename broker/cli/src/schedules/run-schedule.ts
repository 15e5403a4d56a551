/** Implements `reelhost schedules run`, which queues one job of a schedule now. The schedule keeps its times. */
import { randomUUID } from 'node:crypto';
import { isCommandTask } from '@reelhost/daemon/commands/command-order';
import { submissionJobId } from '@reelhost/protocol';
import { scheduleOrderId, withOrderMark } from '@reelhost/protocol/internal';
import { type BrokerClient, BrokerError } from '@reelhost/sdk';
import { RUN_SCHEDULE } from '@reelhost/sdk/internal';
import { interruptSignal } from '../client/caller/interrupt-signal.js';
import { withBroker } from '../client/connect/broker-access.js';
import { requireStateDir } from '../client/connect/connection.js';
import { readSchedules, type ScheduleEntry } from '../client/jobs/schedule-list.js';
import { UNKNOWN_OUTCOME_CODES, UnconfirmedJob } from '../client/jobs/unconfirmed-job.js';
import type { PathOptions } from '../config/paths.js';
import { ExitCode, usage } from '../exit-codes.js';
import { serveCommands } from '../submit/command-job.js';
import { lookUpTask, withTaskHost } from '../submit/task-host.js';
import { print, printJson, printNotice } from '../terminal/terminal.js';
import { follow } from '../wait/follow.js';
import { withCommand } from './scheduled-work.js';
import { requireSchedule } from './schedules.js';

/** The options of `schedules run`. */
export interface RunScheduleOptions extends PathOptions {
  readonly wait?: boolean;
  readonly json?: boolean;
}

/** Queues a job of the schedule `name`. @returns 0, or with `--wait` the exit code that `reelhost wait` would have */
export async function runSchedule(name: string, options: RunScheduleOptions): Promise<number> {
  const { wait = false, json = false } = options;
  // The name is checked first, so that a wrong one starts no host.
  const schedule = requireSchedule(name, await withBroker({ ...options, submits: true }, readSchedules));
  const { task } = schedule;
  return withTaskHost(options, async (client, releaseHost) => {
    if (withCommand(schedule, requireStateDir(client)).command !== undefined) await serveCommands(client, {});
    const facts = isCommandTask(task) ? undefined : await lookUpTask(client, task);
    const id = await queueJob(client, schedule);
    releaseHost();
    if (facts?.warning !== undefined) printNotice(`warning: ${facts.warning}`);
    if (wait) {
      const interrupt = interruptSignal();
      printNotice(`queued ${id}`);
      return follow(client, [{ handle: client.attach(id) }], { asRecords: json, interrupt, cancels: true });
    }
    if (json) printJson({ schema: 'reelhost.submit/1', id, task }, true);
    else print(id);
    return ExitCode.done;
  });
}

/** @returns the job's id @throws CommandError, UnconfirmedJob */
async function queueJob(client: BrokerClient, { id: name, args }: ScheduleEntry): Promise<string> {
  const submissionId = randomUUID();
  try {
    return await client[RUN_SCHEDULE](name, submissionId);
  } catch (error) {
    if (!(error instanceof BrokerError)) throw error;
    if (error.code === 'run_rejected') throw usage(`${name} cannot run now: ${error.message}`);
    if (!UNKNOWN_OUTCOME_CODES.test(error.code)) throw error;
    const plainId = submissionJobId(submissionId);
    const hasOrder = scheduleOrderId(JSON.stringify(args)) !== undefined;
    throw new UnconfirmedJob(hasOrder ? withOrderMark(plainId) : plainId, error);
  }
}
