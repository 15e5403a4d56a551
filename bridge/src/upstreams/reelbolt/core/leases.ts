/**
 * Heartbeats, and what their answers prove. A lease is trusted for 45 s from the time of asking. After that the job is
 * stopped and nothing more is sent for it.
 *
 * The gateway reads in order. So the answer to a heartbeat confirms every terminal message that was sent before it on
 * the same connection, unless the answer says that it could not be written down yet.
 */
import { type GatewayHeartbeat, HEARTBEAT_SEC, LEASE_SEC } from '@reelhost/reelbolt-protocol';
import { LEASE_LOST } from '../../../core/work.js';
import { noise } from './noise.js';
import { hasWorkLeft, isReplayed, type Phase, phaseOf } from './phase.js';
import type { Ask, Assignment, OpenLink } from './state.js';
import { dropJob, freeSlots, keepJob, log, nextId, openLink, send, type Turn, tearDown } from './turn.js';

/** Duration of a lease in ms (Job lifecycle, transitions 2 and 4). */
export const LEASE_MS = LEASE_SEC * 1_000;

/** How long the work of a lost job may take to stop. */
const LOST_GRACE_MS = 2_000;

/** The jobs in these phases whose lease runs, as the gateway knows them. */
export function listedJobs({ state, now }: Turn, phases: readonly Phase[]): { jobId: string; leaseEpoch: number }[] {
  return [...state.jobs.values()]
    .filter((job) => job.leaseUntil > now && phases.includes(phaseOf(state, job)))
    .map((job) => ({ jobId: job.jobId, leaseEpoch: job.epoch }));
}

/** Stops a job whose lease is lost. Nothing with its epoch is sent again. */
export function loseJob(turn: Turn, job: Assignment, why: string): void {
  log(turn, 'warn', 'lease.lost', { jobId: job.jobId, epoch: job.epoch, why });
  dropJob(turn, job.jobId);
  if (job.session !== null) tearDown(turn, job.jobId, job.session.localId, LOST_GRACE_MS, lossReasonOf(job, why));
}

/** The session's close reason, for the host's history. A gateway also ends the lease of a run that its user cancelled. */
export function lossReasonOf(job: Assignment, why: string): string | undefined {
  if (!hasWorkLeft(job)) return undefined;
  if (why !== 'expired' || job.atOwnGateway !== false) return LEASE_LOST;
  return isReplayed(job) ? 'workspace_expired' : 'lease_expired';
}

/** Sends a heartbeat and remembers which jobs it listed. */
export function beat(turn: Turn): void {
  const link = openLink(turn.state);
  if (link === null) return;
  const { now } = turn;
  // Without the jobs whose terminal message is on its way.
  const running = listedJobs(turn, ['held', 'stopping', 'owed']);
  const ended = listedJobs(turn, ['sent']);
  const free = freeSlots(turn.state);
  const payload = { freeSlots: free, running, ...(ended.length === 0 ? {} : { ended }) };
  send(turn, { type: 'heartbeat', id: nextId(turn), payload });
  const epochs = new Map([...running, ...ended].map((job) => [job.jobId, job.leaseEpoch]));
  const ask: Ask = { at: now, seq: link.seq, mark: link.answers.mark, epochs };
  link.asks = [...link.asks, ask].filter((old) => old.at > now - LEASE_MS);
  link.announced = free;
  link.announcedSeq = link.seq;
  link.hasAcceptedSinceBeat = false;
  link.nextBeatAt = now + link.heartbeatMs;
}

/** Asks whether the gateway still gives us this epoch, unless a heartbeat that lists it awaits its answer. */
export function confirmLease(turn: Turn, { jobId, epoch }: Assignment): void {
  if (!openLink(turn.state)?.asks.some(({ epochs }) => epochs.get(jobId) === epoch)) beat(turn);
}

/**
 * Takes the gateway's answer. It belongs to the oldest heartbeat without one; a newer one would extend the lease too
 * far. An answer without a heartbeat renews nothing, but its `ok: false` counts.
 */
export function answered(turn: Turn, link: OpenLink, answer: GatewayHeartbeat): void {
  const [ask, ...asks] = link.asks;
  if (ask === undefined) noise(turn, 'debug', 'heartbeat.unasked', {});
  else link.answers.acknowledge(ask.mark, turn.now);
  link.asks = asks;
  link.resendsUntil = 0;
  link.proven ||= ask !== undefined && ask.at >= link.openedAt + Math.max(link.heartbeatMs, HEARTBEAT_SEC * 1_000);
  const unsettled = new Set(answer.unsettled);
  const refused = new Set(answer.leases.filter((lease) => !lease.ok).map((lease) => lease.jobId));
  for (const job of turn.state.jobs.values()) {
    const askedEpoch = ask?.epochs.get(job.jobId);
    if (refused.has(job.jobId)) {
      if (askedEpoch === undefined || askedEpoch === job.epoch) loseJob(turn, job, 'refused');
      continue;
    }
    if (ask === undefined) continue;
    if (askedEpoch === job.epoch) link.reassigned.delete(job);
    // A bridge that stops does not wait to send a `complete` that the answer to `close` has made needless.
    const lastWord = job.ending?.sent ?? (turn.state.drain === null ? undefined : job.ending?.closeAnswer);
    if (lastWord !== undefined && lastWord < ask.seq && !unsettled.has(job.jobId)) {
      log(turn, 'info', 'job.delivered', { jobId: job.jobId, epoch: job.epoch });
      dropJob(turn, job.jobId);
      continue;
    }
    if (job.lastResponse !== null && job.lastResponse.seq < ask.seq) job.lastResponse = null;
    if (askedEpoch !== job.epoch || ask.at + LEASE_MS <= job.leaseUntil) continue;
    job.leaseUntil = ask.at + LEASE_MS;
    keepJob(turn, job);
  }
}
