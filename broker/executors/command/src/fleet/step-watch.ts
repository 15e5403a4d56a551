/**
 * Waits for the step that runs an offered task, and relays its progress. It fails the op if the step exceeds a session
 * limit, is interrupted, is paused before it has begun, or waits too long.
 */
import { setTimeout as wait } from 'node:timers/promises';
import { awakeClock } from '@reelhost/protocol/internal';
import { type BrokerClient, type JobHandle, type JobOutcome, type TaskContext, TaskError } from '@reelhost/sdk';
import { checkRunning, type SessionBounds, WATCH_MS } from '@reelhost/session-ops/session/disk-usage';
import type { Block } from './blocked-tasks.js';
import { CANNOT_START, fieldsOf } from './task-op.js';

/**
 * If no executor serves the task for this long, the job is handed back, and then moves to another host or waits at the
 * gateway.
 */
const EXECUTOR_UNAVAILABLE_MS = 30_000;
/**
 * How long to wait for a cancelled step. It is longer than the 5 s after which a program gets SIGKILL, and shorter than
 * the 10 s that the SDK gives this op's handler to stop.
 */
const STOP_WITHIN_MS = 8_000;
/**
 * The maximum length of the text that says why a job waits. A gateway truncates a long progress detail, which would cut
 * off the `CANNOT_START` suffix that the sender looks for.
 */
const MAX_REASON_CHARS = 200;

/** @throws TaskError, after it has cancelled the step */
export async function awaitStep(
  client: BrokerClient,
  step: JobHandle,
  job: TaskContext,
  folder: string,
  bounds: SessionBounds,
  block: Block,
): Promise<JobOutcome> {
  const ended = new AbortController();
  relayProgress(step, job).catch(() => undefined);
  try {
    const outcome = await Promise.race([step.outcome, watch(AbortSignal.any([ended.signal, job.signal]))]);
    if (outcome.state !== 'cancelled') await block.update({});
    requireUninterrupted((await client.inspect('job', { id: step.jobId })).data);
    return outcome;
  } catch (error) {
    // Wait for the program to stop, because the session's folder is removed next.
    await step.cancel({ waitMs: STOP_WITHIN_MS }).catch(() => undefined);
    throw error;
  } finally {
    ended.abort();
    block.end();
  }

  async function watch(signal: AbortSignal): Promise<never> {
    const startedAt = awakeClock.now();
    let servedAt = startedAt;
    let hasWaited = false;
    for (let next: TaskError | number = WATCH_MS; ; next = await checkRunning(folder, bounds, new Map())) {
      if (next instanceof TaskError) throw next;
      await wait(next, undefined, { signal });
      // If the broker is disconnected, skip the inspection and keep waiting, because the task keeps running.
      const view = client.isConnected && (await client.inspect('job', { id: step.jobId }).catch(() => undefined));
      if (view) requireUninterrupted(view.data);
      const { state, waiting, suspended_since: suspendedSince } = fieldsOf(view ? view.data : {});
      // Skip `block.update` for a cancelled step. The step no longer waits, so the update would unblock its task, which
      // must stay blocked after the job has left this host.
      if (state === 'cancelled') continue;
      const { reason, message } = fieldsOf(waiting);
      if (reason === 'paused') throw new TaskError('handed_back', "the host's owner has paused the task");
      const now = awakeClock.now();
      if (reason !== 'executor') servedAt = now;
      if (now > servedAt + EXECUTOR_UNAVAILABLE_MS)
        throw new TaskError('handed_back', `no executor has served the task for ${EXECUTOR_UNAVAILABLE_MS / 1_000} s`);
      // Hand a waiting or suspended job back after half its timeout, because the gateway's timeout keeps running.
      if ((reason ?? suspendedSince) !== undefined && now > startedAt + job.timeoutMs / 2)
        throw new TaskError('handed_back', 'the task is waiting or suspended, and half of its time has passed');
      const suffix = (await block.update(fieldsOf(waiting))) ? CANNOT_START : '';
      const detail = `waiting for ${String(message).slice(0, MAX_REASON_CHARS)}${suffix}`;
      if (reason !== undefined) job.progress({ stage: 'waiting', detail });
      else if (hasWaited) job.progress({ stage: 'running' });
      hasWaited = reason !== undefined;
    }
  }
}

/**
 * Fails the op if its step was interrupted. The broker would repeat the step among the files of the interrupted run,
 * whereas a repeated op gets an empty folder.
 */
function requireUninterrupted(view: unknown): void {
  if (Number(fieldsOf(view)['interruptions']) > 0)
    throw new TaskError('executor_lost', 'the task was interrupted', { retryable: true });
}

async function relayProgress(step: JobHandle, job: TaskContext): Promise<void> {
  for await (const { stage, percent, detail } of step.progress())
    job.progress({ stage, ...(percent !== undefined && { percent }), ...(detail !== undefined && { detail }) });
}
