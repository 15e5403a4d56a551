/** Keeps the end of an executor's standard error, so that the host can say why its process died. */
import type { Readable } from 'node:stream';
import { stripVTControlCharacters } from 'node:util';
import { redactLine } from '@reelhost/protocol';
import { MAX_EXIT_STDERR_BYTES } from '@reelhost/protocol/internal';
import type { LoggedEvent } from '../../core/narration.js';
import { ownErrorOf } from './log.js';

export interface LastOutput {
  /** The last lines, within {@link MAX_EXIT_STDERR_BYTES}. */
  readonly text: string;
  /** The last line that states an error, or else the very last one. A killed process has announced nothing. */
  readonly headline: string | undefined;
}

/** A long stack may follow the line that states the error, so more lines are searched than shown. */
const SEARCHED_LINES = 200;
const SHOWN_LINES = 18;
const MAX_LINE_CHARS = 400;
/** A process that has left the executor's group may keep the pipe open. The broker waits 2 s for the report. */
const CLOSE_WITHIN_MS = 250;
/** How Node, Java, Go and most other programs begin that line. */
const ERROR_LINE = /^(?:[\w.$]*(?:error|exception)|panic|fatal)\b/i;

export class StderrTail {
  readonly #lines: { readonly text: string; readonly isError: boolean }[] = [];
  #isInTraceback = false;

  /** Of the log's events only the executor's own errors count: the lines of a job belong to that job. */
  add(event: LoggedEvent): void {
    const error = ownErrorOf(event);
    const printed = error ?? (event.event === 'output' ? String(event['msg']) : '');
    // A progress bar draws its line again and again.
    const drawn = printed.trimEnd().split('\r').at(-1) ?? '';
    const clean = redactLine(stripVTControlCharacters(drawn));
    // The broker refuses NUL, and half a surrogate pair.
    const text = clean.slice(0, MAX_LINE_CHARS).replace(/[\0\p{Cs}]/gu, '');
    if (text === '') return;
    // Python states the error, whatever its name, in the first line after the indented frames.
    const isFrame = text.startsWith(' ');
    this.#lines.push({ text, isError: error !== null || ERROR_LINE.test(text) || (this.#isInTraceback && !isFrame) });
    if (!isFrame) this.#isInTraceback = text.startsWith('Traceback (');
    if (this.#lines.length > SEARCHED_LINES) this.#lines.shift();
  }

  /** Null if it has printed nothing. */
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

/** Resolves when the rest of a dead process's output has been read. */
export function untilRead(pipe: Readable | null): Promise<void> {
  return new Promise((resolve) => {
    if (pipe === null || pipe.closed) return resolve();
    // After a stall timers fire before pipes are polled.
    const timer = setTimeout(() => setImmediate(resolve), CLOSE_WITHIN_MS);
    pipe.once('close', () => {
      clearTimeout(timer);
      resolve();
    });
  });
}
