/**
 * Keeps the leases alive while large messages cross a slow line. No lease is renewed during such a message, in either
 * direction. So each one starts with fresh leases, and the largest may use nearly all of their time.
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

/** Around large messages, heartbeats are at most this many times as frequent. */
const HEARTBEATS_PER_INTERVAL = 4;
/** What must be left of a lease to renew it on a new connection. */
const RECONNECT_MS = 5_000;
/** 0.8 Mbit/s, which leaves a margin on the slowest supported line. */
const SLOW_LINE_BYTES_PER_MS = 100;
/** A request that arrives faster holds up no receipt for long. */
const SLOW_ARRIVAL_MS = 500;
/** A session waits for one answer. These are for a gateway that repeats earlier ops too. */
const SPARE_ANSWERS = 8;
const MAX_WAITING_PER_SLOT = 2_000;

/** Sends the answers whose turn has come, and the heartbeats that large messages need. */
export function pace(context: StepContext, link: OpenLink): void {
  const { state, now } = context;
  const { answers } = link;
  // The replies wait behind the arriving message, and give the next one its time.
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

/** ReelBolt's gateway drops the connection if a pong waits 5 s behind a large request. A heartbeat's reply may wait. */
function requestReceipt(context: StepContext, sequenceNumber: number): void {
  if (isOwnGateway(context.state))
    context.effects.push({ kind: 'ping', generation: context.state.generation, mark: sequenceNumber });
  else sendHeartbeat(context);
}

/**
 * Each answer to a large request can bring the next one. If those answers overtook the waiting ones, a gateway that does
 * not pace its requests would hold up every receipt.
 */
export function noteRequest(state: BridgeState, link: OpenLink, jobId: string, bytes: number): void {
  const job = state.jobs.get(jobId);
  if (job === undefined) return;
  if (bytes > LARGE_MESSAGE_BYTES && !isOwnGateway(state)) link.unpacedJobs.add(job);
  else link.unpacedJobs.delete(job);
}

/** Later than a heartbeat interval into a request, more answers would delay the renewal that must follow it. */
function areReceiptsHeld({ receivingSince, heartbeatMs }: OpenLink, now: number): boolean {
  return receivingSince !== null && now >= receivingSince + SLOW_ARRIVAL_MS && now <= receivingSince + heartbeatMs;
}

function refreshLeases(context: StepContext, link: OpenLink): void {
  const lastHeartbeatAt = link.nextHeartbeatAt - link.heartbeatMs;
  if (context.now >= lastHeartbeatAt + link.heartbeatMs / HEARTBEATS_PER_INTERVAL) sendHeartbeat(context);
}

/**
 * How much further silence the large messages on the line explain. Only {@link transferDeadline} bounds a request, whose
 * size is unknown until it has arrived, and an answer that was interrupted before, whose line may be slower still.
 */
export function transferAllowanceMs({ answers: { unread }, receivingSince }: OpenLink): number {
  const isRepeat = unread.some(({ message }) => message.job.interrupted?.opId === message.opId);
  if (receivingSince !== null || isRepeat) return Infinity;
  return unread.reduce((sum, { message }) => sum + message.bytes, 0) / SLOW_LINE_BYTES_PER_MS;
}

/** When a silent connection is given up at the latest during a large message. Null without such a message. */
export function transferDeadline(state: BridgeState, link: OpenLink): number | null {
  const since = Math.min(link.answers.crossing?.since ?? Infinity, link.receivingSince ?? Infinity);
  if (since === Infinity) return null;
  const running = [...state.jobs.values()].filter((job) => ['held', 'stopping', 'owed'].includes(phaseOf(state, job)));
  if (running.length === 0) return null;
  const firstLeaseEnd = Math.min(...running.map(({ leaseUntil }) => leaseUntil));
  // When a message starts, the reply to the heartbeat before it is still on its way.
  return Math.max(firstLeaseEnd - RECONNECT_MS, since + RECONNECT_MS);
}

/** Whether the gateway goes on asking although it does not read the answers. */
export function isOverrun({ settings: { slots } }: BridgeState, { answers: { waiting } }: OpenLink): boolean {
  const waitingBytes = waiting.reduce((sum, { bytes }) => sum + bytes, 0);
  return waiting.length > slots * MAX_WAITING_PER_SLOT || waitingBytes > (slots + SPARE_ANSWERS) * MAX_MESSAGE_BYTES;
}

/** The connection is lost. Records how long its large answer was on the line in vain. */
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
