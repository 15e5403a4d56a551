/**
 * Rate-limits the logging of gateway messages that could flood the log, such as those that are malformed or name an
 * unknown job. The first few of each kind in a minute are logged, and the rest are only counted. The bridge disconnects
 * from a gateway that sends too many of them (connection.ts).
 */
import type { LogFields } from '../../../core/upstream.js';
import { log, type StepContext } from './step-context.js';

const WINDOW_MS = 60_000;
const MAX_LINES = 5;
/** The bridge disconnects once `recordNoise` has counted this many messages within `WINDOW_MS`. */
export const MAX_NOISE = 10_000;

/** Counts a gateway message that could flood the log. Logs only the first `MAX_LINES` of each `event` per minute. */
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

/** After each `WINDOW_MS`, logs how many log lines the rate limit has suppressed, and resets the counts. */
export function logNoiseSummary(context: StepContext): void {
  const { since, count, byEvent } = context.state.noise;
  if (count === 0 || context.now < since + WINDOW_MS) return;
  for (const [event, seen] of byEvent) if (seen > MAX_LINES) log(context, 'warn', event, { more: seen - MAX_LINES });
  context.state.noise = { since: context.now, count: 0, byEvent: new Map() };
}
