/**
 * Limits how often a daemon logs each event. Peers control how often an event happens, so beyond a limit per minute its
 * lines are only counted.
 */
import { createLog, type Logger, type LogLevel } from './daemon-log.js';

const WINDOW_MS = 60_000;
const MAX_LINES = 1_000;

/** Writes one log line. Never pass a payload or a secret. */
export type EventLog = (
  level: 'debug' | 'info' | 'warn' | 'error',
  event: string,
  fields?: Readonly<Record<string, unknown>>,
) => void;

export function eventLog(daemon: string, level: LogLevel): EventLog {
  const logger = boundedLog(createLog(daemon, level));
  return (of, event, fields = {}) => logger[of]({ event, ...fields });
}

/**
 * Wraps a logger so that it writes at most {@link MAX_LINES} lines per event and minute. The first call after that
 * minute also logs `log.shortened` for each event that lost lines, with their number.
 */
export function boundedLog(logger: Logger, now: () => number = () => performance.now()): Logger {
  let since = now();
  const seen = new Map<string, number>();
  const bounded: Logger = Object.create(logger);
  for (const level of ['debug', 'info', 'warn', 'error'] as const) {
    bounded[level] = (line: { readonly event: string }): void => {
      if (!logger.isLevelEnabled(level)) return;
      if (now() >= since + WINDOW_MS) {
        for (const [of, lines] of seen)
          if (lines > MAX_LINES) logger.warn({ event: 'log.shortened', of, lines: lines - MAX_LINES });
        seen.clear();
        since = now();
      }
      const lines = (seen.get(line.event) ?? 0) + 1;
      seen.set(line.event, lines);
      if (lines <= MAX_LINES) logger[level](line);
    };
  }
  return bounded;
}
