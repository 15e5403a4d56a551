/** Copies ffmpeg's log to standard error while the executor writes it. Measurements and errors are in that log. */
import { createReadStream, rmSync, statSync } from 'node:fs';
import { StringDecoder } from 'node:string_decoder';
import type { ProgressLine } from '../terminal/progress-line.js';
import { printable } from '../terminal/terminal.js';

const POLL_MS = 100;

/** Follows one log file, which need not exist yet. */
export class LogFollower {
  readonly #timer = setInterval(() => void this.#catchUp(), POLL_MS).unref();
  readonly #decoder = new StringDecoder();
  #copying: Promise<void> | undefined;
  #bytes = 0;

  constructor(
    private readonly path: string,
    private readonly line: ProgressLine,
  ) {}

  /** Shows the rest and removes the file. @returns whether there was a log */
  finish(): Promise<boolean> {
    return this.drain().finally(() => rmSync(this.path, { force: true }));
  }

  /** The same, but the file stays. */
  async drain(): Promise<boolean> {
    clearInterval(this.#timer);
    await this.#copying;
    await this.#catchUp();
    return this.#bytes > 0;
  }

  #catchUp(): Promise<void> {
    this.#copying ??= this.#copy().finally(() => {
      this.#copying = undefined;
    });
    return this.#copying;
  }

  async #copy(): Promise<void> {
    if ((statSync(this.path, { throwIfNoEntry: false })?.size ?? 0) <= this.#bytes) return;
    await this.line.around(async () => {
      for await (const chunk of createReadStream(this.path, { start: this.#bytes }) as AsyncIterable<Buffer>) {
        this.#bytes += chunk.length;
        const shown = process.stderr.isTTY ? forTerminal(this.#decoder.write(chunk)) : chunk;
        await new Promise((resolve) => process.stderr.write(shown, resolve));
      }
    });
  }
}

/** Drops the status lines that ffmpeg redraws, which the progress line replaces, and control characters from tags. */
function forTerminal(text: string): string {
  const lines = text.replaceAll('\r\n', '\n').replaceAll('\t', '    ').split('\n');
  return lines.map((line) => printable(line.slice(line.lastIndexOf('\r') + 1))).join('\n');
}
