/** One line of the host's log: how it is stored, and how a person reads it. */

import { type LoggedEvent, sentenceOf } from '../core/narration.js';
import { formatDay } from '../terminal/amounts.js';
import type { Colors } from '../terminal/terminal.js';

/** The levels of a log line that matter here. */
export const LEVELS = { info: 30, warn: 40, error: 50 } as const;

/** Reads a line of `part`. What is no event of a log becomes one, `output`. */
export function readLine(line: string, part?: string): LoggedEvent {
  const event = readEvent(line) ?? outputOf(line);
  return { time: new Date().toISOString(), ...event, ...(part !== undefined && { part }) };
}

/** Our commands end with such a line when they fail. */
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

/** A line for a person; null when it says too little. An event without a sentence is shown from the level `shownFrom`. */
export function lineText(event: LoggedEvent, shownFrom: number, colors: Colors): string | null {
  const sentence = sentenceOf(event, shownFrom);
  if (sentence === null) return null;
  const paint = event.level >= LEVELS.error ? colors.red : event.level >= LEVELS.warn ? colors.yellow : String;
  const time = new Date(String(event['time']));
  const day = formatDay(time) === formatDay(new Date()) ? '' : `${formatDay(time)} `;
  return `${colors.dim(`${day}${time.toTimeString().slice(0, 8)}`)}  ${paint(sentence)}`;
}
