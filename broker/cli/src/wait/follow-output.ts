/**
 * Implements `reelhost follow` and `submit --follow`. They copy a job's output, and then report its end as `wait` does,
 * but without the result.
 */
import { accessSync, constants } from 'node:fs';
import type { BrokerClient, JobHandle, JobOutcome } from '@reelhost/sdk';
import { interruptSignal } from '../client/caller/interrupt-signal.js';
import { awaitHost } from '../client/connect/await-host.js';
import { asCommandError, withBroker } from '../client/connect/broker-access.js';
import { requireStateDir } from '../client/connect/connection.js';
import { WaitLimit } from '../client/connect/next-broker.js';
import type { JobEntry } from '../client/jobs/history.js';
import { findJob, isSingleJob, shortId } from '../client/jobs/job-ids.js';
import { INTERRUPTED, untilStopped } from '../client/progress/job-progress.js';
import { untilEnd } from '../client/progress/job-wait.js';
import { describeStep } from '../client/steps/steps.js';
import type { PathOptions } from '../config/paths.js';
import { CommandError, ExitCode } from '../exit-codes.js';
import { printNotice } from '../terminal/terminal.js';
import { defaultJob } from './default-job.js';
import { type FollowOptions, follow } from './follow.js';
import { endOf, printEndNotice } from './job-end.js';
import { OutputFollower, type OutputJob } from './output-follower.js';

/** The options of `follow`. */
export interface FollowJobOptions extends PathOptions {
  readonly all?: boolean;
  readonly lines?: number;
  /** How long to wait, in milliseconds. */
  readonly timeout?: number;
}

/**
 * Runs `reelhost follow`.
 * @returns 0 if the job succeeded, 130 after Ctrl-C, else 1
 * @throws CommandError if the job succeeded, but the copy of its output is incomplete and goes to a file or a pipe
 */
export async function followJob(word: string | undefined, options: FollowJobOptions): Promise<number> {
  const waitLimit = options.timeout === undefined ? undefined : new WaitLimit(options.timeout);
  const host = { ...options, wait: true, waitLimit };
  const { stateDir, job, outcome, note } = await withBroker(host, async (client, { runs }) => {
    const found = word === undefined ? await defaultJob(client, runs) : { job: await findJob(client, word), note: '' };
    const note = (await describeStep(client, found.job)) ?? found.note;
    return { ...(await lookUp(client, found.job, options.all === true)), note };
  });
  if (note !== '') printNotice(note);
  const output = new OutputFollower(stateDir, { ...job, lines: options.lines }, 'Ctrl-C stops following');
  let client: BrokerClient | undefined;
  try {
    if (outcome !== undefined) return await finish(job.id, output, outcome);
    client = await awaitHost(host, 'follow');
    const limits = { interrupt: interruptSignal(), waitLimit };
    return await followLive(client, client.attach(job.id), output, limits);
  } catch (error) {
    throw asCommandError(error);
  } finally {
    output.stop();
    await client?.close();
  }
}

/** Follows a job that was just submitted. An interrupt cancels it. */
export async function followSubmitted(
  client: BrokerClient,
  handle: JobHandle,
  interrupt: AbortSignal,
): Promise<number> {
  const output = new OutputFollower(requireStateDir(client), { id: handle.jobId }, 'Ctrl-C cancels');
  return followLive(client, handle, output, { interrupt, cancels: true }).finally(() => output.stop());
}

/** Checks that this user may read the output of the host's jobs. @throws CommandError if not */
export function requireOutput(client: BrokerClient): void {
  requireOwner(requireStateDir(client));
}

function requireOwner(stateDir: string): void {
  try {
    accessSync(stateDir, constants.R_OK | constants.X_OK);
  } catch (cause) {
    const message = `only the host's user can read the output in ${stateDir}; use: reelhost wait`;
    throw new CommandError(ExitCode.usage, message, { cause });
  }
}

async function lookUp(
  client: BrokerClient,
  entry: JobEntry,
  isAll: boolean,
): Promise<{ stateDir: string; job: OutputJob; outcome?: JobOutcome }> {
  const { id, startedAt } = entry;
  if (!isSingleJob(entry)) {
    const why = 'gateway jobs and other sessions keep no output, which could hold presigned URLs';
    const hint = `for its progress, see: reelhost jobs ${shortId(entry)}`;
    throw new CommandError(ExitCode.usage, `cannot follow ${shortId(entry)}: ${why}; ${hint}`);
  }
  const { state, attempt, completedAt } = await client.status(id);
  const isWaiting = completedAt === null && state !== 'executing';
  const since = isWaiting ? Date.now() : Date.parse(startedAt ?? '') || 0;
  const job = isAll ? { id } : { id, attempt: attempt + Number(isWaiting), since };
  const stateDir = requireStateDir(client);
  if (completedAt === null) requireOutput(client);
  else requireOwner(stateDir);
  if (completedAt === null || !(await untilStopped(client, id, 0))) return { stateDir, job };
  return { stateDir, job, outcome: await client.attach(id).outcome };
}

async function followLive(
  client: BrokerClient,
  handle: JobHandle,
  output: OutputFollower,
  limits: Pick<FollowOptions, 'interrupt' | 'cancels' | 'waitLimit'>,
): Promise<number> {
  const ends: JobOutcome[] = [];
  const printOutcome = (_id: string, outcome: JobOutcome): void => void ends.push(outcome);
  const code = await follow(client, [{ handle }], { ...limits, asRecords: false, line: output.line, printOutcome });
  const [outcome] = ends;
  if (outcome === undefined) return code;
  // A failed or cancelled job's program may still run and print, so wait until it has stopped. If the user has already
  // pressed Ctrl-C, only a second Ctrl-C ends this wait.
  const interrupt = limits.interrupt.aborted ? interruptSignal() : limits.interrupt;
  if (outcome.state !== 'completed') await untilEnd(untilStopped(client, handle.jobId), interrupt);
  if (interrupt.aborted) return INTERRUPTED;
  const finished = finish(handle.jobId, output, outcome);
  await untilEnd(finished, interrupt);
  return interrupt.aborted ? INTERRUPTED : code || finished;
}

async function finish(id: string, output: OutputFollower, outcome: JobOutcome): Promise<number> {
  await output.finish(outcome);
  const end = endOf(id, outcome);
  printEndNotice(end, false);
  if (end.state !== 'done') return ExitCode.unexpected;
  // Missing output is an error unless both streams go to a terminal, because a script checks the exit code and would
  // not see the notice about the gap.
  if (!output.hasGap || (process.stdout.isTTY && process.stderr.isTTY)) return ExitCode.done;
  const advice = 'for large output, let the job write a file';
  throw new CommandError(
    ExitCode.unexpected,
    `the job succeeded, but this copy of its output is incomplete; ${advice}`,
  );
}
