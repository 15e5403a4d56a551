/**
 * Rate-limits the logging of useless messages, such as those that are malformed or name a job that is not held. The
 * first few of each kind in a minute are logged, and the rest are only counted. The bridge disconnects from a gateway
 * that floods it with them (connection.ts).
 */
import type { LogFields } from '../../../core/upstream.js';
import { log, type StepContext } from './step-context.js';

const WINDOW_MS = 60_000;
const MAX_LINES = 5;
/** This many messages in a window end the connection. */
export const MAX_NOISE = 10_000;

/** Counts a useless message, and logs it if it is among the first of its kind. */
export function recordNoise(
  context: StepContext,
  level: 'debug' | 'info' | 'warn',
  event: string,
  fields: LogFields,
): void {
  const received = context.state.noise;
  const seen = (received.byEvent.get(event) ?? 0) + 1;
  if (seen <= MAX_LINES) log(context, level, event, fields);
  if (received.count === 0) received.since = context.now;
  received.count += 1;
  received.byEvent.set(event, seen);
}

/** Once a window has ended, logs how many lines it suppressed, and begins the next window. */
export function logNoiseSummary(context: StepContext): void {
  const { since, count, byEvent } = context.state.noise;
  if (count === 0 || context.now < since + WINDOW_MS) return;
  for (const [event, seen] of byEvent) if (seen > MAX_LINES) log(context, 'warn', event, { more: seen - MAX_LINES });
  context.state.noise = { since: context.now, count: 0, byEvent: new Map() };
}
