/** Keeps the end of an executor's standard error, so that the host can say why its process died. */
import type { Readable } from 'node:stream';
import { stripVTControlCharacters } from 'node:util';
import { redactLine } from '@reelhost/protocol';
import { MAX_EXIT_STDERR_BYTES } from '@reelhost/protocol/internal';
import type { LoggedEvent } from '../../core/log-format.js';
import { ownErrorOf } from './log.js';

export interface LastOutput {
  /** The last lines, within {@link MAX_EXIT_STDERR_BYTES}. */
  readonly text: string;
  /**
   * The last line that states an error, or else the very last line. Undefined after a SIGKILL, because the process's
   * output does not say why it was killed.
   */
  readonly headline: string | undefined;
}

/** A long stack may follow the line that states the error, so more lines are searched than shown. */
const SEARCHED_LINES = 200;
const SHOWN_LINES = 18;
const MAX_LINE_CHARS = 400;
/**
 * How long to wait for the pipe to close. A process that has left the executor's group may keep it open, and the broker
 * waits only 2 s for the report of the exit.
 */
const CLOSE_WITHIN_MS = 250;
/** Matches the start of an error message of Node, Java, Go and most other programs. */
const ERROR_LINE = /^(?:[\w.$]*(?:error|exception)|panic|fatal)\b/i;

export class StderrTail {
  readonly #lines: { readonly text: string; readonly isError: boolean }[] = [];
  #isInTraceback = false;

  /**
   * Adds a line of standard error. Plain output is kept. A structured log event is kept only if it is an error of the
   * executor itself, and not of one of its jobs.
   */
  add(event: LoggedEvent): void {
    const error = ownErrorOf(event);
    const printed = error ?? (event.event === 'output' ? String(event['msg']) : '');
    // Keep only the last version of a line that a progress bar has redrawn.
    const drawn = printed.trimEnd().split('\r').at(-1) ?? '';
    const clean = redactLine(stripVTControlCharacters(drawn));
    // The broker rejects NUL and lone surrogates.
    const text = clean.slice(0, MAX_LINE_CHARS).replace(/[\0\p{Cs}]/gu, '');
    if (text === '') return;
    // Python states the error, whatever its name, in the first line after the indented frames.
    const isFrame = text.startsWith(' ');
    this.#lines.push({ text, isError: error !== null || ERROR_LINE.test(text) || (this.#isInTraceback && !isFrame) });
    if (!isFrame) this.#isInTraceback = text.startsWith('Traceback (');
    if (this.#lines.length > SEARCHED_LINES) this.#lines.shift();
  }

  /** Returns the last output, or null if the process has printed nothing. */
  read(signal: NodeJS.Signals | null = null): LastOutput | null {
    const last = this.#lines.findLast(({ isError }) => isError) ?? this.#lines.at(-1);
    if (last === undefined) return null;
    const headline = signal === 'SIGKILL' ? undefined : last;
    for (const shown = this.#lines.slice(-SHOWN_LINES); ; shown.shift()) {
      const before = headline === undefined || shown.includes(headline) ? [] : [headline.text, '…'];
      const text = [...before, ...shown.map((line) => line.text)].join('\n');
      if (Buffer.byteLength(text) <= MAX_EXIT_STDERR_BYTES) return { text, headline: headline?.text.trim() };
    }
  }
}

/** Resolves when the rest of a dead process's output has been read, or after `CLOSE_WITHIN_MS`. */
export function untilRead(pipe: Readable | null): Promise<void> {
  return new Promise((resolve) => {
    if (pipe === null || pipe.closed) return resolve();
    // Wait one more turn, because after a stall of the event loop, timers fire before pipes are read.
    const timer = setTimeout(() => setImmediate(resolve), CLOSE_WITHIN_MS);
    pipe.once('close', () => {
      clearTimeout(timer);
      resolve();
    });
  });
}
