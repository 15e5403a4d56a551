/**
 * Sends heartbeats, and renews leases from their answers. A lease is trusted for 45 s from when its heartbeat was sent.
 * After that the job is stopped, and nothing more is sent for it.
 *
 * The gateway reads in order. So the answer to a heartbeat confirms every terminal message that was sent before it on
 * the same connection, unless the answer says that the gateway has not stored that message yet.
 */
import { type GatewayHeartbeat, HEARTBEAT_SEC, LEASE_SEC } from '@reelhost/reelbolt-protocol';
import { LEASE_LOST } from '../../../core/work.js';
import { recordNoise } from './noise.js';
import { hasWorkLeft, isReplayed, type Phase, phaseOf } from './phase.js';
import type { Assignment, OpenLink, PendingHeartbeat } from './state.js';
import {
  dropJob,
  freeSlots,
  keepJob,
  log,
  nextId,
  openLink,
  type StepContext,
  send,
  tearDown,
} from './step-context.js';

/** Duration of a lease in ms (specification: Job lifecycle, transitions 2 and 4). */
export const LEASE_MS = LEASE_SEC * 1_000;

/** How long the work of a lost job may take to stop. */
const LOST_GRACE_MS = 2_000;

/** Lists the jobs in these phases that have a valid lease, in the format of `hello` and `heartbeat`. */
export function listedJobs(
  { state, now }: StepContext,
  phases: readonly Phase[],
): { jobId: string; leaseEpoch: number }[] {
  return [...state.jobs.values()]
    .filter((job) => job.leaseUntil > now && phases.includes(phaseOf(state, job)))
    .map((job) => ({ jobId: job.jobId, leaseEpoch: job.epoch }));
}

/** Stops a job whose lease is lost. Nothing with its epoch is sent again. */
export function loseJob(context: StepContext, job: Assignment, why: string): void {
  log(context, 'warn', 'lease.lost', { jobId: job.jobId, epoch: job.epoch, why });
  dropJob(context, job.jobId);
  if (job.session !== null) tearDown(context, job.jobId, job.session.localId, LOST_GRACE_MS, lossReasonOf(job, why));
}

/**
 * Returns the reason that the host's history shows for a job that lost its lease, or undefined if its work was over.
 * The reason is usually `LEASE_LOST`, which does not imply a fault, because a gateway also ends a lease when a user
 * cancels the work.
 */
export function lossReasonOf(job: Assignment, why: string): string | undefined {
  if (!hasWorkLeft(job)) return undefined;
  if (why !== 'expired' || job.atOwnGateway !== false) return LEASE_LOST;
  return isReplayed(job) ? 'workspace_expired' : 'lease_expired';
}

/** Sends a heartbeat and remembers which jobs it listed. */
export function sendHeartbeat(context: StepContext): void {
  const link = openLink(context.state);
  if (link === null) return;
  const { now } = context;
  // `running` omits the jobs whose terminal message has been sent.
  const running = listedJobs(context, ['held', 'stopping', 'owed']);
  const ended = listedJobs(context, ['sent']);
  const free = freeSlots(context.state);
  const payload = { freeSlots: free, running, ...(ended.length === 0 ? {} : { ended }) };
  send(context, { type: 'heartbeat', id: nextId(context), payload });
  const epochs = new Map([...running, ...ended].map((job) => [job.jobId, job.leaseEpoch]));
  const pending: PendingHeartbeat = { at: now, seq: link.seq, mark: link.answers.mark, epochs };
  link.asks = [...link.asks, pending].filter((old) => old.at > now - LEASE_MS);
  link.announced = free;
  link.announcedSeq = link.seq;
  link.hasAcceptedSinceHeartbeat = false;
  link.nextHeartbeatAt = now + link.heartbeatMs;
}

/** Sends a heartbeat to check that this epoch is still valid, unless a pending heartbeat already lists it. */
export function confirmLease(context: StepContext, { jobId, epoch }: Assignment): void {
  if (!openLink(context.state)?.asks.some(({ epochs }) => epochs.get(jobId) === epoch)) sendHeartbeat(context);
}

/**
 * Handles the gateway's reply to a heartbeat: renews or ends leases, and drops the jobs whose end is confirmed. The
 * reply is matched to the oldest unanswered heartbeat, because a newer one could extend the leases too far. If no
 * heartbeat is unanswered, the reply renews nothing, but a lease that it marks `ok: false` still ends.
 */
export function heartbeatAnswered(context: StepContext, link: OpenLink, answer: GatewayHeartbeat): void {
  const [pending, ...stillPending] = link.asks;
  if (pending === undefined) recordNoise(context, 'debug', 'heartbeat.unasked', {});
  else link.answers.acknowledge(pending.mark, context.now);
  link.asks = stillPending;
  link.resendsUntil = 0;
  link.proven ||=
    pending !== undefined && pending.at >= link.openedAt + Math.max(link.heartbeatMs, HEARTBEAT_SEC * 1_000);
  const unsettled = new Set(answer.unsettled);
  const refused = new Set(answer.leases.filter((lease) => !lease.ok).map((lease) => lease.jobId));
  for (const job of context.state.jobs.values()) {
    const listedEpoch = pending?.epochs.get(job.jobId);
    if (refused.has(job.jobId)) {
      if (listedEpoch === undefined || listedEpoch === job.epoch) loseJob(context, job, 'refused');
      continue;
    }
    if (pending === undefined) continue;
    if (listedEpoch === job.epoch) link.reassigned.delete(job);
    // A job is dropped once the gateway has read its terminal message. During a shutdown, it is enough that the gateway
    // has read the answer to `close`, so the exit does not wait for the delayed `complete`.
    const finalSeq = job.ending?.sent ?? (context.state.drain === null ? undefined : job.ending?.closeAnswer);
    if (finalSeq !== undefined && finalSeq < pending.seq && !unsettled.has(job.jobId)) {
      log(context, 'info', 'job.delivered', { jobId: job.jobId, epoch: job.epoch });
      dropJob(context, job.jobId);
      continue;
    }
    if (job.lastResponse !== null && job.lastResponse.seq < pending.seq) job.lastResponse = null;
    if (listedEpoch !== job.epoch || pending.at + LEASE_MS <= job.leaseUntil) continue;
    job.leaseUntil = pending.at + LEASE_MS;
    keepJob(context, job);
  }
}
