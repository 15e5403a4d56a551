/**
 * Fails accepted jobs whose broker or executor stays unavailable. Otherwise their leases would be renewed for hours.
 */
import { MAX_DISK_WAIT_MS } from '@reelhost/protocol/internal';
import { problem } from './answers.js';
import { endJob, failure } from './endings.js';
import { opSettled } from './ops.js';
import { isReplayed } from './phase.js';
import { hasStandbyExecutor } from './standby.js';
import type { Assignment } from './state.js';
import type { StepContext } from './step-context.js';

/** How long a job waits for a missing executor. This is long enough for a restart. */
const EXECUTOR_RECONNECT_MS = 30_000;
/** How long a job waits for a disconnected broker. Executors keep working meanwhile, so the wait can save an encode. */
const BROKER_RECONNECT_MS = 120_000;
const ANSWER_MS = 2_000;

export function endUnserved(context: StepContext): void {
  const { state, now } = context;
  const broker = state.broker === 'absent' || state.broker === 'full' ? 'away' : state.broker;
  for (const job of state.jobs.values()) {
    // The job types of a paused executor are not offered, but it still finishes the accepted jobs.
    const isServed =
      state.capabilities.jobTypes.includes(job.jobType) ||
      hasStandbyExecutor(state.standbyExecutors, job.jobType, 'paused');
    if (job.ending !== null || (broker === 'ready' && isServed)) {
      state.unserved.delete(job);
      continue;
    }
    const known = state.unserved.get(job);
    // Restart the timeout whenever the broker's state changes. Executors need time to register with a broker that has
    // come back, and a new broker needs time to replace an unresponsive one.
    if (known?.broker !== broker) state.unserved.set(job, { since: now, broker });
    else if (now >= known.since + limitOf(context, job).ms) giveUp(context, job);
  }
}

/** Returns how long a job waits for a missing broker or executor, and the error with which it then fails. */
function limitOf({ state }: StepContext, { jobType }: Assignment): { ms: number; code: string; what: string } {
  if (state.broker !== 'ready') {
    // An unresponsive (`wedged`) broker has its own timeout, because it may only be waiting for its disk.
    const ms = state.broker === 'wedged' ? MAX_DISK_WAIT_MS : BROKER_RECONNECT_MS;
    const what = `the broker has been ${state.broker} for ${ms / 1_000} s`;
    return { ms, code: 'broker_unavailable', what };
  }
  const code = 'executor_unavailable';
  // Do not wait for an executor that was stopped while idle (standby) and has failed to start again. It has no work in
  // progress that waiting could save.
  return hasStandbyExecutor(state.standbyExecutors, jobType, 'failed')
    ? { ms: 0, code, what: `the executor of ${jobType} could not start after standby` }
    : {
        ms: EXECUTOR_RECONNECT_MS,
        code,
        what: `no executor has served ${jobType} for ${EXECUTOR_RECONNECT_MS / 1_000} s`,
      };
}

function giveUp(context: StepContext, job: Assignment): void {
  const { code, what } = limitOf(context, job);
  const message = `${what}; see "reelhost health" on this host`;
  const { jobId, epoch, op, session } = job;
  // Let a `close` op succeed, because the job's work is done and the bridge can close a session without an executor.
  if (op?.op === 'close' && session !== null) {
    opSettled(
      context,
      { jobId, epoch, localId: session.localId, opId: op.opId },
      problem('executor_lost', message, true),
      false,
    );
  } else {
    const closeReason = isReplayed(job) === false ? 'unserved' : undefined;
    endJob(context, job, failure(code, message, true), { answerMs: ANSWER_MS, killMs: 0, closeReason });
  }
}
