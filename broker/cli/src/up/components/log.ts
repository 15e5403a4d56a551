/**
 * Handles all output of `up` and its components. The host's log file keeps every line. On a terminal, events are shown
 * as sentences. Otherwise standard error receives the lines unchanged.
 */
import type { Readable } from 'node:stream';
import { createLog } from '@reelhost/daemon/log/daemon-log';
import { stderrOutput } from '@reelhost/daemon/log/log-output';
import { HostLog, type UpLog } from '../../client/state-dir/host-log.js';
import { eventLines, LEVELS, readLine } from '../../client/state-dir/log-line.js';
import { SHARED_PART } from '../../config/part.js';
import { textOf } from '../../core/json-fields.js';
import type { LoggedEvent } from '../../core/log-format.js';
import { colorsFor, fitted } from '../../terminal/terminal.js';

/** The logger of `up`, and the reader of its components' output. */
export interface UpOutput {
  readonly log: UpLog;
  readonly follow: (from: LogSource, output: Readable, onEvent?: (event: LoggedEvent) => void) => void;
  /** Returns the last error that a component has logged. */
  readonly lastErrorOf: (part: string) => string | null;
}

/**
 * The source of log lines: a component's name, or the process that serves several components. A line from that process
 * names a component in its `part` field if it concerns only that one.
 */
export type LogSource = string | { readonly served: () => readonly string[] };

const DETAILED: Readonly<Record<string, number>> = { trace: 10, debug: 20 };
/** An unfinished line of a component's output is logged as soon as it exceeds this length. */
const MAX_LINE_CHARS = 65_536;

type Show = (event: LoggedEvent, line: string) => void;

/**
 * Creates the output of `up`.
 * @param stream standard error, or null to write only to the host's log
 * @param logLevel with debug and trace, a terminal shows every event
 */
export function upOutput(stateDir: string, stream: NodeJS.WriteStream | null, logLevel: string): UpOutput {
  const hostLog = new HostLog(stateDir);
  const show = showOn(stream, logLevel);
  const lastErrors = new Map<string, string>();
  const take = (line: string, from?: LogSource, onEvent?: (event: LoggedEvent) => void): void => {
    const isShared = typeof from === 'object';
    const part = isShared ? (textOf(readLine(line)['part']) ?? SHARED_PART) : from;
    const event = readLine(line, part);
    hostLog.write(JSON.stringify(isShared && part === SHARED_PART ? { ...event, parts: from.served() } : event));
    const reason = ownErrorOf(event);
    // Forget the last error after a SIGKILL, because that error does not explain the exit.
    const isKilled = event.event === 'up.part_died' && event['signal'] === 'SIGKILL';
    if (event.event === 'up.part_stopped' || isKilled) lastErrors.delete(String(event['part']));
    if (part !== undefined && reason !== null) lastErrors.set(part, reason);
    onEvent?.(event);
    show(event, line);
  };
  const logger = createLog('up', 'info', { write: (line) => take(line.trimEnd()) });
  return {
    log: (level, event, fields = {}) => logger[level]({ event, ...fields }),
    follow: (from, output, onEvent) => followLines(output, (line) => take(line, from, onEvent)),
    lastErrorOf: (part) => lastErrors.get(part) ?? null,
  };
}

/**
 * Returns the event's text if the event is a component's own error, and otherwise null. An error that a job has logged
 * does not count as its executor's.
 */
export function ownErrorOf(event: LoggedEvent): string | null {
  return event.level >= LEVELS.error && event.event !== 'job.log' ? textOf(event['reason'] ?? event['msg']) : null;
}

function showOn(stream: NodeJS.WriteStream | null, logLevel: string): Show {
  if (stream === null) return () => undefined;
  const output = stderrOutput();
  if (stream.isTTY !== true) return (event, line) => output.write(`${line}\n`, event.level >= LEVELS.warn);
  const colors = colorsFor(stream, undefined);
  return (event) => {
    for (const text of eventLines(event, DETAILED[logLevel] ?? LEVELS.warn, colors))
      output.write(`${fitted(text, stream)}\n`, true);
  };
}

function followLines(from: Readable, onLine: (line: string) => void): void {
  let rest = '';
  from.setEncoding('utf8').on('data', (text: string) => {
    const lines = (rest + text).split('\n');
    rest = lines.pop() ?? '';
    if (rest.length > MAX_LINE_CHARS) {
      lines.push(rest);
      rest = '';
    }
    for (const line of lines) if (line !== '') onLine(line);
  });
  from.on('end', () => rest !== '' && onLine(rest));
  from.on('error', () => undefined);
}
