/**
 * Ends a job when the host's owner wants the machine back. The job's session is closed at once, and `fail` follows when
 * its work has stopped.
 *
 * The job is handed back only if its engine client replays the session. Otherwise its work is lost. reelhost's engine
 * client replays every job. ReelBolt's engine replays only Remotion sessions, and only if it finds another host at that
 * moment. So a pause never hands back a job of ReelBolt (see suspension.ts).
 *
 * After the owner cancels a job, this host rejects the job's replay for a while. At ReelBolt, it also drains for that
 * time (availability.ts). Otherwise ReelBolt's engine would count this host as available, queue the replay for it, and
 * give up after 120 s if no device accepts.
 */
import { announceDrain } from './availability.js';
import { endJob, failure } from './endings.js';
import { hasWorkLeft, isReplayed } from './phase.js';
import { type Assignment, HANDED_BACK } from './state.js';
import { dropRow, type StepContext } from './step-context.js';

/**
 * The time limits for stopping a job for the owner. Its processes are killed after `killMs`. After `answerMs`, `fail`
 * is sent even if they have not stopped. For a hand-back, that `fail` then warns that the work may still run.
 */
const STOP_LIMITS = { answerMs: 30_000, killMs: 2_000 };
/** After the owner cancels a job, this host rejects offers to replay that job for this long. */
const REJECT_CANCELLED_MS = 120_000;
/**
 * The reason in the host's history for a session that the owner stopped and that ReelBolt's engine will not replay. The
 * session's ReelBolt workflow fails.
 */
export const OWNER_STOPPED = 'owner_stopped';

/** Handles `reelhost cancel` for a whole remote job. A broker client that cancels one op ends only that op. */
export function ownerCancelled(context: StepContext, jobId: string, epoch: number): void {
  const { state, now, rows } = context;
  const job = state.jobs.get(jobId);
  if (job?.epoch !== epoch || !hasWorkLeft(job)) return;
  if (isReplayed(job) !== false) {
    const work = { workId: job.workId ?? jobId, rejectUntil: now + REJECT_CANCELLED_MS };
    state.cancelledWork.set(work.workId, work.rejectUntil);
    const id = rowIdOf(work.workId);
    rows.push({ id, validUntil: work.rejectUntil, text: JSON.stringify(work) });
    // Send `drain` now, so that it precedes the `fail`, which this step may also send.
    announceDrain(context);
  }
  endForOwner(context, job, "the host's owner cancelled it there", STOP_LIMITS);
}

export function forgetCancelledWork(context: StepContext): void {
  const { cancelledWork } = context.state;
  for (const [workId, until] of cancelledWork) {
    if (context.now < until) continue;
    cancelledWork.delete(workId);
    dropRow(context, rowIdOf(workId));
  }
}

/**
 * Hands back the jobs of reelhost's gateway during `pause --now`. It runs in every step, so it also covers the jobs
 * that a restarted bridge has restored.
 */
export function handBackWhilePaused(context: StepContext): void {
  if (!context.state.isPausedNow) return;
  for (const job of context.state.jobs.values()) {
    if (hasWorkLeft(job) && job.atOwnGateway)
      endForOwner(context, job, "the host's owner paused the host", STOP_LIMITS);
  }
}

/** Ends a job at the owner's request. The close reason records in the host's history whether the work is replayed. */
export function endForOwner(context: StepContext, job: Assignment, message: string, limits: typeof STOP_LIMITS): void {
  const isLost = isReplayed(job) === false;
  const closeReason = isLost ? OWNER_STOPPED : HANDED_BACK;
  endJob(context, job, failure(isLost ? 'shutting_down' : HANDED_BACK, message, true), { ...limits, closeReason });
}

function rowIdOf(workId: string): string {
  return `cancelled ${workId}`;
}
