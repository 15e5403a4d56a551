/**
 * Keeps the leases alive while large messages cross a slow connection. No lease is renewed during such a message, in
 * either direction. So a heartbeat precedes each large answer, unless one was sent recently, and heartbeats continue
 * while a large request arrives. A large message may then take almost a whole lease period.
 *
 * A receipt is the pong or heartbeat reply which proves that the gateway has read a large answer.
 */
import { MAX_MESSAGE_BYTES } from '@reelhost/reelbolt-protocol';
import { LARGE_MESSAGE_BYTES } from '@reelhost/reelbolt-protocol/internal';
import { writeAnswer } from './answers.js';
import { isCancelled } from './endings.js';
import { isOwnGateway } from './gateway-kind.js';
import { sendHeartbeat } from './leases.js';
import { phaseOf } from './phase.js';
import type { BridgeState, OpenLink } from './state.js';
import { keepJob, log, openLink, type StepContext } from './step-context.js';

/** Around large messages, `refreshLeases` sends at most this many heartbeats per normal interval. */
const HEARTBEATS_PER_INTERVAL = 4;
/** The time reserved at the end of a lease for reconnecting and renewing the lease. */
const RECONNECT_MS = 5_000;
/** The transfer rate assumed for the timeouts of large answers: 0.8 Mbit/s, below the slowest supported connection. */
const SLOW_LINE_BYTES_PER_MS = 100;
/**
 * Once a large request has been arriving for this long, the bridge assumes that the gateway's pongs and heartbeat
 * replies are stuck behind it.
 */
const SLOW_ARRIVAL_MS = 500;
/** The send queue has room for one maximum-size answer per slot, plus this many for ops that the gateway repeats. */
const SPARE_ANSWERS = 8;
const MAX_WAITING_PER_SLOT = 2_000;

/** Sends the queued answers that may go now, and the extra heartbeats that large messages need. */
export function pace(context: StepContext, link: OpenLink): void {
  const { state, now } = context;
  const { answers } = link;
  // Keep sending heartbeats while a large request arrives. The gateway's replies then follow right behind that request,
  // and renew the leases before another large request can delay them.
  if (link.receivingSince !== null && state.jobs.size > 0) refreshLeases(context, link);
  // A session is not idle while its engine waits for an answer.
  for (const { message } of answers.unread) message.job.lastOpAt = now;
  if (answers.waiting.length === 0) return;
  answers.withdraw(({ job }) => state.jobs.get(job.jobId) !== job || (job.ending !== null && isCancelled(job.ending)));
  for (const { job } of answers.waiting) job.lastOpAt = now;
  answers.flush(
    now,
    () => {
      if (!link.hasBackpressure) refreshLeases(context, link);
      return !link.hasBackpressure;
    },
    (message, sequenceNumber) => {
      writeAnswer(context, link, message);
      if (sequenceNumber !== undefined) requestReceipt(context, sequenceNumber);
    },
    areReceiptsHeld(link, now),
  );
}

/**
 * Asks the gateway to acknowledge a large answer. ReelBolt's gateway gets a heartbeat instead of a ping. It drops the
 * connection if its pong waits 5 s behind a large request, but has no such limit for its reply to a heartbeat.
 */
function requestReceipt(context: StepContext, sequenceNumber: number): void {
  if (isOwnGateway(context.state))
    context.effects.push({ kind: 'ping', generation: context.state.generation, mark: sequenceNumber });
  else sendHeartbeat(context);
}

/**
 * Records whether the job's next answer must wait behind all queued answers. It must if this request is large and the
 * gateway is not reelhost's. Such a gateway may follow the answer with another large request at once. That request
 * would delay the pongs and heartbeat replies for which the queued answers are waiting.
 */
export function noteRequest(state: BridgeState, link: OpenLink, jobId: string, bytes: number): void {
  const job = state.jobs.get(jobId);
  if (job === undefined) return;
  if (bytes > LARGE_MESSAGE_BYTES && !isOwnGateway(state)) link.unpacedJobs.add(job);
  else link.unpacedJobs.delete(job);
}

/**
 * Whether the gateway's pongs and heartbeat replies are stuck behind a large incoming request. If so, the send queue
 * may send a limited number of bytes without waiting for them. Returns false once the request has been arriving for a
 * whole heartbeat interval, because sending more would delay the next lease renewal.
 */
function areReceiptsHeld({ receivingSince, heartbeatMs }: OpenLink, now: number): boolean {
  return receivingSince !== null && now >= receivingSince + SLOW_ARRIVAL_MS && now <= receivingSince + heartbeatMs;
}

function refreshLeases(context: StepContext, link: OpenLink): void {
  const lastHeartbeatAt = link.nextHeartbeatAt - link.heartbeatMs;
  if (context.now >= lastHeartbeatAt + link.heartbeatMs / HEARTBEATS_PER_INTERVAL) sendHeartbeat(context);
}

/**
 * Returns the time that large messages in transit add to the timeout for a silent gateway. {@link transferDeadline}
 * caps the extended timeout. The result is Infinity if the transfer time cannot be estimated. That is so for an
 * incoming request, whose size is unknown, and for an answer that a lost connection has already interrupted, because
 * the network may then be slower than assumed.
 */
export function transferAllowanceMs({ answers: { unread }, receivingSince }: OpenLink): number {
  const isRepeat = unread.some(({ message }) => message.job.interrupted?.opId === message.opId);
  if (receivingSince !== null || isRepeat) return Infinity;
  return unread.reduce((sum, { message }) => sum + message.bytes, 0) / SLOW_LINE_BYTES_PER_MS;
}

/**
 * Returns the latest time to drop a silent connection while a large message is in transit. Returns null if no such
 * message is in transit, or if no job's lease is at risk.
 */
export function transferDeadline(state: BridgeState, link: OpenLink): number | null {
  const since = Math.min(link.answers.crossing?.since ?? Infinity, link.receivingSince ?? Infinity);
  if (since === Infinity) return null;
  const running = [...state.jobs.values()].filter((job) => ['held', 'stopping', 'owed'].includes(phaseOf(state, job)));
  if (running.length === 0) return null;
  const firstLeaseEnd = Math.min(...running.map(({ leaseUntil }) => leaseUntil));
  // Give the message at least `RECONNECT_MS`, even if a lease seems about to expire. The reply that renews the lease
  // may still be on its way when the message starts.
  return Math.max(firstLeaseEnd - RECONNECT_MS, since + RECONNECT_MS);
}

/** Whether too many answers are queued, because the gateway keeps sending requests without reading. */
export function isOverrun({ settings: { slots } }: BridgeState, { answers: { waiting } }: OpenLink): boolean {
  const waitingBytes = waiting.reduce((sum, { bytes }) => sum + bytes, 0);
  return waiting.length > slots * MAX_WAITING_PER_SLOT || waitingBytes > (slots + SPARE_ANSWERS) * MAX_MESSAGE_BYTES;
}

/** After a lost connection, records how much time was spent on the large answer that was in transit. */
export function noteInterruptedAnswer(context: StepContext): void {
  const crossing = openLink(context.state)?.answers.crossing;
  if (crossing === undefined) return;
  const { job, opId, bytes } = crossing.message;
  if (context.state.jobs.get(job.jobId) !== job) return;
  const earlierMs = job.interrupted?.opId === opId ? job.interrupted.lostMs : 0;
  job.interrupted = { opId, bytes, lostMs: earlierMs + Math.round(context.now - crossing.since) };
  log(context, 'warn', 'answer.interrupted', { jobId: job.jobId, ...job.interrupted });
  keepJob(context, job);
}
