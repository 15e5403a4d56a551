/**
 * Terminal messages, from the journal to the server's ack.
 *
 * The server rejects a message by dropping the connection, without a reason. It does so for a `completed` whose
 * `running` never arrived (until its heartbeat timeout has failed the job), for a `canceled` of an ended job, and for
 * any message over its limit. So the number of drops decides what is sent next, and when.
 */
import { messageBytes, type Terminal } from '@reelhost/bencher-protocol';
import { failed, shortened } from './results.js';
import { type Delivery, log, record, type State, type Turn } from './state.js';

/** The wait after each drop. Together they outlast the server's default heartbeat timeout of 90 s. */
const RESEND_MS = [0, 2_000, 4_000, 8_000, 15_000, 30_000, 30_000, 30_000];
/** After those the message is parked: it no longer delays new jobs, and the wait doubles between these bounds. */
const PARKED_MS = { first: 300_000, last: 86_400_000 };
/** From so many drops on, the network is an unlikely cause. */
const SUSPECT_DROPS = 3;
/** Every server is taken to accept this size. */
export const MIN_MESSAGE_BYTES = 16_384;
const LEAN_CHARS = 1_000;

export function post(turn: Turn, terminal: Terminal): void {
  record(turn, terminal.job, { terminal });
  turn.state.outbox.set(terminal.job, { terminal, drops: 0, isExplained: false, sendAt: turn.now });
  const how = terminal.event === 'failed' ? `failed: ${terminal.error}` : terminal.event;
  log(turn, 'info', 'job.ending', { jobId: terminal.job, how });
}

/** Whether a message must be delivered before the next poll, during which the server would discard it. */
export function isDelivering({ outbox }: State): boolean {
  return [...outbox.values()].some(({ drops }) => drops <= RESEND_MS.length);
}

/** A large message that keeps being dropped first loses its logs. Then a `failed` explains it; a later `completed` overrides that. */
export function nextMessage({ terminal, drops, isExplained }: Delivery): {
  kind: 'terminal' | 'explanation';
  message: Terminal;
} {
  if (drops < SUSPECT_DROPS || messageBytes(terminal) <= MIN_MESSAGE_BYTES)
    return { kind: 'terminal', message: terminal };
  const message = shortened(terminal, LEAN_CHARS);
  const bytes = messageBytes(message);
  if (drops === SUSPECT_DROPS || isExplained || bytes <= MIN_MESSAGE_BYTES) return { kind: 'terminal', message };
  if (terminal.event === 'failed') return { kind: 'terminal', message: { ...terminal, results: [] } };
  const error = `the server drops the result of ${bytes} bytes, probably as too large: raise its request_body_max_bytes. The runner keeps the result and sends it again later`;
  return { kind: 'explanation', message: failed(terminal.job, error) };
}

export function explained(delivery: Delivery): void {
  delivery.isExplained = true;
  // One more try at once: if the job was only `claimed`, the `failed` has unlocked it.
  delivery.drops = Math.max(delivery.drops, RESEND_MS.length);
}

export function acknowledged(turn: Turn, { terminal }: Delivery): void {
  remove(turn, terminal.job);
  log(turn, 'info', 'job.delivered', { jobId: terminal.job });
}

export function dropped(turn: Turn, delivery: Delivery): void {
  const { job: jobId, event } = delivery.terminal;
  const parkedMs = Math.min(PARKED_MS.first * 2 ** (delivery.drops - RESEND_MS.length), PARKED_MS.last);
  const waitMs = RESEND_MS[delivery.drops] ?? parkedMs;
  delivery.sendAt = turn.now + waitMs;
  delivery.drops += 1;
  // It carries no result, and the server has ended the job.
  if (event === 'canceled' && delivery.drops >= SUSPECT_DROPS) return remove(turn, jobId);
  const reason = `the server did not acknowledge the result of job ${jobId}; resending in ${waitMs / 1_000} s`;
  log(turn, 'warn', 'result.unacknowledged', { jobId, drops: delivery.drops, reason });
}

function remove(turn: Turn, job: string): void {
  turn.state.outbox.delete(job);
  record(turn, job, null);
}
