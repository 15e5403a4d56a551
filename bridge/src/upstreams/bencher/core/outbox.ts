/**
 * Journals each terminal message, and resends it until the server acknowledges it.
 *
 * The server rejects a message by dropping the connection, without a reason. It rejects any message over its size
 * limit. It also rejects a `completed` whose `running` never arrived, until its heartbeat timeout has passed. Up to
 * Bencher 0.6.12, it rejects a `canceled` for a job that has ended. So the runner counts each message's dropped
 * connections to decide what to send next, and when.
 */

import { messageBytes, type Terminal } from '@reelhost/bencher-protocol';
import { backoffMs } from '@reelhost/daemon/backoff';
import { failed, shortened } from './results.js';
import { type Delivery, deliveryOf, log, type OpenLink, record, type State, type StepContext } from './state.js';

/**
 * How long the server may keep rejecting a `completed` message if it never received the job's `running` message. That
 * lasts for its heartbeat timeout. `usual` is the default timeout of 90 s, and `longest` the maximum, each plus 5 s.
 */
const UNSTARTED_MS = { usual: 95_000, longest: 905_000 };
/**
 * Once the job's timeout is this close, the runner waits out rejections only for `UNSTARTED_MS.usual`, instead of
 * `UNSTARTED_MS.longest`. That leaves time to send a `failed` message, which explains why the result does not arrive.
 */
const EXPLAIN_MARGIN_MS = 120_000;
/**
 * The longest wait between resends of a `completed` whose `running` the server may have missed. It is short, because
 * the job may be close to its deadline when the server accepts the message.
 */
const UNSTARTED_RESEND_MS = 15_000;
/** The wait before a resend, indexed by `Delivery.drops`. */
const RESEND_MS = [0, 2_000, 4_000, 8_000, 15_000, 30_000, 30_000, 30_000];
/**
 * The first and the longest wait between resends once `RESEND_MS` is used up. The wait doubles each time. From then on,
 * the unacknowledged message no longer keeps the runner from polling for new jobs.
 */
const PARKED = { firstMs: 300_000, maxMs: 86_400_000 };
/** After this many dropped connections, the cause is probably the message and not the network. */
const SUSPECT_DROPS = 3;
/**
 * After this many dropped connections, the runner sends a `failed` message in place of a large result. It uses
 * `replaceable` if the server is known to let a later result replace that failure. Otherwise the failure may be
 * permanent, so it uses `final`, which gives the server about a minute to recover from a temporary problem.
 */
const EXPLAIN_DROPS = { replaceable: 4, final: 6 };
/** How long a new connection waits for the server's version before it resends a repeatedly dropped message. */
const VERSION_MS = 3_000;
/**
 * If the connection drops this long or longer after a message was sent, the runner assumes that the transfer timed out,
 * and not that the server rejected the message.
 */
const TIMED_OUT_MS = 60_000;
/** The message size that every server is assumed to accept. */
export const MIN_MESSAGE_BYTES = 16_384;
const LEAN_CHARS = 1_000;

export function addToOutbox(context: StepContext, terminal: Terminal, timeoutAt?: number): void {
  record(context, terminal.job, { terminal });
  context.state.outbox.set(terminal.job, deliveryOf(terminal, context.now, timeoutAt));
  const how = terminal.event === 'failed' ? `failed: ${terminal.error}` : terminal.event;
  log(context, 'info', 'job.ending', { jobId: terminal.job, how });
}

/** Whether an undelivered message must delay the next poll for a job. The server discards messages during a poll. */
export function isDelivering({ outbox }: State): boolean {
  return [...outbox.values()].some(({ drops }) => drops <= RESEND_MS.length);
}

export function isDue({ now }: StepContext, link: OpenLink, { sendAt, drops }: Delivery): boolean {
  const needsVersion = drops >= EXPLAIN_DROPS.replaceable && link.server === null;
  return now >= sendAt && !(needsVersion && now < link.openedAt + VERSION_MS);
}

/**
 * Chooses the message for the next try. If a large one keeps being dropped, its logs are truncated first, and later a
 * `failed` reports why it does not arrive.
 */
export function nextMessage(
  { server }: OpenLink,
  { terminal, drops, isExplained, hasTimedOut }: Delivery,
): { kind: 'terminal' | 'explanation'; message: Terminal } {
  if (drops < SUSPECT_DROPS || messageBytes(terminal) <= MIN_MESSAGE_BYTES)
    return { kind: 'terminal', message: terminal };
  const message = shortened(terminal, LEAN_CHARS);
  const bytes = messageBytes(message);
  const isReplaceable = server?.isFailureFinal === false;
  const isEarly = drops < (isReplaceable ? EXPLAIN_DROPS.replaceable : EXPLAIN_DROPS.final);
  const mayReplace = isExplained && server?.isFailureFinal !== true;
  if (isEarly || mayReplace || bytes <= MIN_MESSAGE_BYTES) return { kind: 'terminal', message };
  if (terminal.event === 'failed') return { kind: 'terminal', message: { ...terminal, results: [] } };
  const next = isReplaceable ? '. The runner keeps the result and sends it again later' : ', and submit the job again';
  const error = hasTimedOut
    ? `the result has ${bytes} bytes, and the line to the server is probably too slow for it: produce less output${next}`
    : `the server drops the result of ${bytes} bytes, probably as too large: raise its request_body_max_bytes${next}`;
  return { kind: 'explanation', message: failed(terminal.job, error) };
}

/**
 * Handles the ack of a `failed` that was sent in place of a result. The result is kept for another try, unless the
 * server is known to discard the results of failed jobs.
 */
export function explanationAcknowledged(context: StepContext, { server }: OpenLink, delivery: Delivery): void {
  const jobId = delivery.terminal.job;
  if (server?.isFailureFinal === true) {
    const cause = delivery.hasTimedOut
      ? 'the line to the server is probably too slow for it'
      : 'the server drops it, probably as too large; set max_message_bytes to its request_body_max_bytes';
    const reason = `gave up the result of job ${jobId}: ${cause}`;
    log(context, 'error', 'result.abandoned', { jobId, reason });
    return remove(context, jobId);
  }
  delivery.isExplained = true;
  // The result is now resent at once. A server before 0.6.13 rejects it while the job is `claimed`, but accepts it
  // after the job has failed. Raise `drops` so that another rejection starts the long waits of `PARKED`.
  delivery.drops = Math.max(delivery.drops, RESEND_MS.length);
}

export function acknowledged(context: StepContext, { terminal }: Delivery): void {
  remove(context, terminal.job);
  log(context, 'info', 'job.delivered', { jobId: terminal.job });
}

export function dropped(context: StepContext, delivery: Delivery, afterMs: number): void {
  const { state, now } = context;
  const { job: jobId, event } = delivery.terminal;
  delivery.hasTimedOut = afterMs >= TIMED_OUT_MS;
  delivery.firstDropAt ??= now;
  const sinceMs = now - delivery.firstDropAt;
  const timeoutMs = now < delivery.timeoutAt - EXPLAIN_MARGIN_MS ? UNSTARTED_MS.longest : UNSTARTED_MS.usual;
  // A server that never received the job's `running` message rejects its `completed` for a while, whatever the content.
  // Do not count such a drop, because shortening the message would not help.
  const mayBeUnstarted = event === 'completed' && state.startedJob !== jobId && sinceMs < timeoutMs;
  const waitMs = mayBeUnstarted ? Math.min(2 * sinceMs, UNSTARTED_RESEND_MS) : resendMs(delivery.drops);
  delivery.sendAt = now + waitMs;
  if (!mayBeUnstarted) delivery.drops += 1;
  // Give up a `canceled`, because it carries no result and the server has already ended the job.
  if (event === 'canceled' && delivery.drops >= SUSPECT_DROPS) return remove(context, jobId);
  const reason = `the server did not acknowledge the result of job ${jobId}; resending in ${Math.round(waitMs / 1_000)} s`;
  log(context, 'warn', 'result.unacknowledged', { jobId, drops: delivery.drops, reason });
}

function resendMs(drops: number): number {
  return RESEND_MS[drops] ?? backoffMs(PARKED, drops - RESEND_MS.length);
}

function remove(context: StepContext, job: string): void {
  context.state.outbox.delete(job);
  record(context, job, null);
}
