/**
 * Heartbeats, and what their answers prove. A lease is trusted for 45 s from the time of asking. After that the job is
 * stopped and nothing more is sent for it.
 *
 * The gateway reads in order. So the answer to a heartbeat confirms every terminal message that was sent before it on
 * the same connection, unless the answer says that it could not be written down yet.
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

/** Duration of a lease in ms (Job lifecycle, transitions 2 and 4). */
export const LEASE_MS = LEASE_SEC * 1_000;

/** How long the work of a lost job may take to stop. */
const LOST_GRACE_MS = 2_000;

/** The jobs in these phases whose lease runs, as the gateway knows them. */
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

/** The session's close reason, for the host's history. A gateway also ends the lease of a run that its user cancelled. */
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
  // Without the jobs whose terminal message is on its way.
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

/** Asks whether the gateway still gives us this epoch, unless a heartbeat that lists it awaits its answer. */
export function confirmLease(context: StepContext, { jobId, epoch }: Assignment): void {
  if (!openLink(context.state)?.asks.some(({ epochs }) => epochs.get(jobId) === epoch)) sendHeartbeat(context);
}

/**
 * Takes the gateway's answer. It belongs to the oldest heartbeat without one; a newer one would extend the lease too
 * far. An answer without a heartbeat renews nothing, but its `ok: false` counts.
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
    // A bridge that stops does not wait to send a `complete` that the answer to `close` has made needless.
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
