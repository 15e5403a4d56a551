/**
 * Hands jobs back to the gateway because the host's owner wants the machine. The session is closed at once, and `fail`
 * follows when its work has stopped. The engine client then replays the session elsewhere.
 *
 * At a pause, ReelBolt's own runner sends no `fail`. It stops its sessions, sends `drain` and `bye`, and stays offline
 * until the pause ends. Its gateway gets the same from us.
 */
import { announceDrain } from './availability.js';
import { leave } from './connection.js';
import { endJob, failure } from './endings.js';
import { isOwnGateway } from './gateway-kind.js';
import { loseJob } from './leases.js';
import { declineAll } from './offers.js';
import { type Assignment, HANDED_BACK } from './state.js';
import { openLink, type Turn } from './turn.js';

/** Limit for the work to stop. After it `fail` is sent anyway, and says so. */
const STOP_WITHIN_MS = 30_000;
const GRACE_MS = 2_000;
/** How long cancelled work is rejected here. ReelBolt's engine fails a step that nobody takes within 300 s. */
const REJECT_CANCELLED_MS = 120_000;

/** `reelhost cancel`. A broker client that cancels one op ends only that op. */
export function ownerCancelled(turn: Turn, jobId: string, epoch: number): void {
  const { state, now } = turn;
  const job = state.jobs.get(jobId);
  if (job?.epoch !== epoch || !hasWorkLeft(job)) return;
  for (const [workId, until] of state.cancelledWork) if (until <= now) state.cancelledWork.delete(workId);
  if (job.workId !== undefined) state.cancelledWork.set(job.workId, now + REJECT_CANCELLED_MS);
  handBack(turn, job, "the host's owner cancelled it there");
}

/** Runs in every step, so it also covers the jobs that a restarted bridge has restored. */
export function handBackWhilePaused(turn: Turn): void {
  const { state } = turn;
  state.isOfflineForPause &&= state.isPausedNow;
  if (!state.isPausedNow) return;
  const jobs = [...state.jobs.values()].filter(hasWorkLeft);
  if (jobs.length === 0) return;
  if (openLink(state) === null || isOwnGateway(state)) {
    for (const job of jobs) handBack(turn, job, "the host's owner paused the host");
    return;
  }
  for (const job of jobs) loseJob(turn, job, 'paused_by_user', HANDED_BACK);
  declineAll(turn, { reason: 'paused_by_user', message: 'paused by the user' });
  announceDrain(turn);
  leave(turn, 'shutdown', 0);
  state.isOfflineForPause = true;
}

/** A job whose `close` is running has delivered its results. */
function hasWorkLeft({ ending, op }: Assignment): boolean {
  return ending === null && op?.op !== 'close';
}

function handBack(turn: Turn, job: Assignment, message: string): void {
  endJob(turn, job, failure(HANDED_BACK, message, true), { answerMs: STOP_WITHIN_MS, killMs: GRACE_MS });
}
