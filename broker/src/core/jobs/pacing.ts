/**
 * Applies flow control to execute messages and job outcomes. ../../driver.ts confirms with a receipt that a connection
 * has accepted the bytes sent so far. While a peer's unconfirmed bytes fill its send window, its jobs stay queued and
 * its outcomes stay in the journal. So neither fills a send buffer, and a ping or a cancel waits behind one large
 * message at most.
 */
import { findJob } from '../lookup.js';
import { isFinal, type Job } from '../model/job.js';
import type { Peer } from '../model/peer.js';
import { type Core, push } from '../state.js';
import { settledFields } from './job-view.js';

const MAX_WINDOW_BYTES = 1_048_576;
/**
 * `max_unread_bytes` is divided by this number to get the size of a peer's send window, up to {@link MAX_WINDOW_BYTES}.
 * The rest of `max_unread_bytes` is left for replies, and for the one message that may overshoot the window.
 */
const WINDOWS_PER_LIMIT = 32;
/** How often per send window the core asks for confirmation of the sent bytes, so that small messages never stall. */
const RECEIPTS_PER_WINDOW = 4;
/** About the size of a `job_settled` without its result or error. */
const OUTCOME_BYTES = 128;

function windowBytes({ settings }: Core): number {
  return Math.min(MAX_WINDOW_BYTES, settings.maxUnreadBytes / WINDOWS_PER_LIMIT);
}

export function isBehind(core: Core, peer: Peer): boolean {
  return peer.untakenBytes >= windowBytes(core);
}

/**
 * Counts an execute message or a job's outcome against the peer's send window. Once enough bytes have accumulated, asks
 * for confirmation that the connection has accepted them.
 */
export function countSent(core: Core, peer: Peer, bytes: number): void {
  peer.untakenBytes += bytes;
  peer.bytesSinceReceipt += bytes;
  if (peer.bytesSinceReceipt < windowBytes(core) / RECEIPTS_PER_WINDOW) return;
  core.effects.push({ kind: 'requestReceipt', to: peer.id, bytes: peer.bytesSinceReceipt });
  peer.bytesSinceReceipt = 0;
}

/** Frees `bytes` of the peer's send window, and sends the pending outcomes that now fit. */
export function bytesTaken(core: Core, peer: Peer, bytes: number): void {
  core.dispatchWanted ||= peer.mode !== 'client' && isBehind(core, peer);
  peer.untakenBytes -= bytes;
  peer.withheldOrderBytes = 0;
  for (const id of peer.owedOutcomes.keys()) {
    if (isBehind(core, peer)) return;
    pushPending(core, peer, id);
  }
}

/** Sends a finished job's outcome to a peer now, or as soon as the peer's send window has room. */
export function sendOutcome(core: Core, peer: Peer, job: Job): void {
  if (peer.closed) return;
  if (!isBehind(core, peer)) return pushOutcome(core, peer, job);
  const errorBytes = job.error === null ? 0 : JSON.stringify(job.error).length;
  peer.owedOutcomes.set(job.id, OUTCOME_BYTES + job.resultBytes + errorBytes);
  core.owedOutcomes.set(job.id, (core.owedOutcomes.get(job.id) ?? new Set<Peer>()).add(peer));
}

/** Sends a finished job's outcome to a peer at once, even if the peer's send window is full. */
export function pushOutcome(core: Core, peer: Peer, job: Job): void {
  const fields = settledFields(core, peer, job);
  push(core, peer, 'job_settled', fields);
  countSent(core, peer, OUTCOME_BYTES + Math.max(fields.length, job.resultBytes));
}

/** Sends a job's outcome to all peers for which it is pending. Call it before the job is removed or replaced. */
export function flushOutcome(core: Core, jobId: string): void {
  for (const peer of core.owedOutcomes.get(jobId) ?? []) pushPending(core, peer, jobId);
}

/**
 * Whether {@link flushOutcome} of all these jobs would keep every peer within `max_unread_bytes`, with one send window
 * to spare for replies.
 */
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
  // The outcome is no longer available: the job was only in the memory cache when the peer watched it, and has been
  // dropped since. The protocol has no message for that, so close the connection. When the peer reconnects and sends
  // `watch` again, the reply lists the job as unknown.
  else core.effects.push({ kind: 'closeConnection', to: peer.id });
}

/** Estimates the bytes that flow control is holding back from a peer. */
export function withheldBytes(peer: Pick<Peer, 'owedOutcomes' | 'withheldOrderBytes'>): number {
  let bytes = peer.withheldOrderBytes;
  for (const each of peer.owedOutcomes.values()) bytes += each;
  return bytes;
}
