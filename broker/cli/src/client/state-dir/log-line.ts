/** Parses the lines of the host's log, and formats them for a person. */

import { type LoggedEvent, sentenceOf } from '../../core/log-format.js';
import { formatDay } from '../../terminal/amounts.js';
import type { Colors } from '../../terminal/terminal.js';

/** The levels of a log line that matter here. */
export const LEVELS = { info: 30, warn: 40, error: 50 } as const;

/** Parses a line of the component `part`. A line that is not a log event becomes an `output` event. */
export function readLine(line: string, part?: string): LoggedEvent {
  const event = readEvent(line) ?? outputOf(line);
  return { time: new Date().toISOString(), ...event, ...(part !== undefined && { part }) };
}

/** Wraps plain output in an event. A `reelhost: …` line is an error, because our commands print one when they fail. */
function outputOf(line: string): LoggedEvent {
  const reason = /^reelhost: (.+)/.exec(line)?.[1];
  if (reason === undefined) return { level: LEVELS.info, event: 'output', msg: line };
  return { level: LEVELS.error, event: 'output', msg: line, reason };
}

function readEvent(line: string): LoggedEvent | null {
  if (!line.startsWith('{')) return null;
  try {
    const value = JSON.parse(line) as Partial<LoggedEvent>;
    return typeof value.event === 'string' && typeof value.level === 'number' ? (value as LoggedEvent) : null;
  } catch {
    return null;
  }
}

/**
 * Formats an event as lines, with all but the first indented. Returns none for an event that is not shown. An event for
 * which no readable message is defined is shown only if its level is at least `shownFrom`.
 */
export function eventLines(event: LoggedEvent, shownFrom: number, colors: Colors): string[] {
  const sentence = sentenceOf(event, shownFrom);
  if (sentence === null) return [];
  const paint = event.level >= LEVELS.error ? colors.red : event.level >= LEVELS.warn ? colors.yellow : String;
  const time = new Date(String(event['time']));
  const day = formatDay(time) === formatDay(new Date()) ? '' : `${formatDay(time)} `;
  const stamp = `${day}${time.toTimeString().slice(0, 8)}`;
  const lines = sentence.trimEnd().split(/\r?\n/);
  return lines.map((line, at) => `${at === 0 ? colors.dim(stamp) : ' '.repeat(stamp.length)}  ${paint(line)}`);
}
