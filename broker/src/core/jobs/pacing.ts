/**
 * Paces orders and outcomes by what their connection has taken. While a peer is behind, its jobs stay in their lanes and
 * its outcomes in the journal, so neither takes memory, and a ping or a cancel waits behind one large message at most.
 */
import { findJob } from '../lookup.js';
import { isFinal, type Job } from '../model/job.js';
import type { Peer } from '../model/peer.js';
import { type Core, push } from '../state.js';
import { settledFields } from './job-view.js';

const MAX_WINDOW_BYTES = 1_048_576;
/** The rest of `max_unread_bytes` is for the message that crosses the window, and for replies. */
const WINDOWS_PER_LIMIT = 32;
/** Several, so that small messages never wait for a receipt. */
const RECEIPTS_PER_WINDOW = 4;
/** About the size of a `job_settled` without its result or error. */
const OUTCOME_BYTES = 128;

function windowBytes({ settings }: Core): number {
  return Math.min(MAX_WINDOW_BYTES, settings.maxUnreadBytes / WINDOWS_PER_LIMIT);
}

export function isBehind(core: Core, peer: Peer): boolean {
  return peer.untakenBytes >= windowBytes(core);
}

/** Counts an order or an outcome that has just become an effect. */
export function countSent(core: Core, peer: Peer, bytes: number): void {
  peer.untakenBytes += bytes;
  peer.bytesSinceReceipt += bytes;
  if (peer.bytesSinceReceipt < windowBytes(core) / RECEIPTS_PER_WINDOW) return;
  core.effects.push({ kind: 'requestReceipt', to: peer.id, bytes: peer.bytesSinceReceipt });
  peer.bytesSinceReceipt = 0;
}

/** Handles a receipt, and sends what has waited for it. */
export function bytesTaken(core: Core, peer: Peer, bytes: number): void {
  core.dispatchWanted ||= peer.mode !== 'client' && isBehind(core, peer);
  peer.untakenBytes -= bytes;
  peer.withheldOrderBytes = 0;
  for (const id of peer.owedOutcomes.keys()) {
    if (isBehind(core, peer)) return;
    pushPending(core, peer, id);
  }
}

/** Pushes the outcome of a finished job now, or when the peer has taken the earlier ones. */
export function sendOutcome(core: Core, peer: Peer, job: Job): void {
  if (peer.closed) return;
  if (!isBehind(core, peer)) return pushOutcome(core, peer, job);
  const errorBytes = job.error === null ? 0 : JSON.stringify(job.error).length;
  peer.owedOutcomes.set(job.id, OUTCOME_BYTES + job.resultBytes + errorBytes);
  core.owedOutcomes.set(job.id, (core.owedOutcomes.get(job.id) ?? new Set<Peer>()).add(peer));
}

/** Pushes an outcome however far the peer is behind. */
export function pushOutcome(core: Core, peer: Peer, job: Job): void {
  const fields = settledFields(core, peer, job);
  push(core, peer, 'job_settled', fields);
  countSent(core, peer, OUTCOME_BYTES + Math.max(fields.length, job.resultBytes));
}

/** Call it before a finished job is removed or replaced, so that nobody who waits for its outcome loses it. */
export function flushOutcome(core: Core, jobId: string): void {
  for (const peer of core.owedOutcomes.get(jobId) ?? []) pushPending(core, peer, jobId);
}

/** Whether {@link flushOutcome} of all these jobs would get nobody cut off. One window is left for replies. */
export function canFlushOutcomes(core: Core, jobs: readonly Job[]): boolean {
  const capacity = core.settings.maxUnreadBytes - windowBytes(core);
  const peers = new Set(jobs.flatMap(({ id }) => [...(core.owedOutcomes.get(id) ?? [])]));
  const pendingFor = (peer: Peer): number => jobs.reduce((sum, { id }) => sum + (peer.owedOutcomes.get(id) ?? 0), 0);
  return [...peers].every((peer) => peer.untakenBytes + pendingFor(peer) <= capacity);
}

export function forgetPending(core: Core, peer: Peer, jobId: string): void {
  peer.owedOutcomes.delete(jobId);
  const peers = core.owedOutcomes.get(jobId);
  peers?.delete(peer);
  if (peers?.size === 0) core.owedOutcomes.delete(jobId);
}

function pushPending(core: Core, peer: Peer, jobId: string): void {
  forgetPending(core, peer, jobId);
  const job = findJob(core, jobId);
  if (job !== null && job !== 'expired' && isFinal(job.state)) pushOutcome(core, peer, job);
  // Only memory had the job when it was watched. No push can say that it is gone, but the reply to the next `watch` does.
  else core.effects.push({ kind: 'closeConnection', to: peer.id });
}

/** About how much the broker would have sent to a peer that is behind. */
export function withheldBytes(peer: Pick<Peer, 'owedOutcomes' | 'withheldOrderBytes'>): number {
  let bytes = peer.withheldOrderBytes;
  for (const each of peer.owedOutcomes.values()) bytes += each;
  return bytes;
}
