/** Copies ffmpeg's log to standard error while the executor writes it. Measurements and errors are in that log. */
import { closeSync, createReadStream, existsSync, fstatSync, openSync, readSync, rmSync, statSync } from 'node:fs';
import { StringDecoder } from 'node:string_decoder';
import { LineTail } from '@reelhost/daemon/output/reader';
import type { ProgressLine } from '../terminal/progress-line.js';
import { printable } from '../terminal/terminal.js';

const POLL_MS = 100;
const BLOCK_BYTES = 65_536;

/** Follows one log file, which need not exist yet. */
export class LogFollower {
  readonly #timer = setInterval(() => void this.#catchUp(), POLL_MS).unref();
  readonly #decoder = new StringDecoder();
  #copying: Promise<void> | undefined;
  #bytes = 0;

  /** @param lastLines if set, the copy begins with this many of the last lines */
  constructor(
    private readonly path: string,
    private readonly line: ProgressLine,
    lastLines?: number,
  ) {
    if (lastLines !== undefined && existsSync(path)) this.#bytes = startOfLastLines(path, lastLines);
  }

  /** Prints the rest of the log, and removes its file. @returns whether there was a log */
  finish(): Promise<boolean> {
    return this.drain().finally(() => rmSync(this.path, { force: true }));
  }

  /** Prints the rest of the log, and keeps its file. @returns whether there was a log */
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

function startOfLastLines(path: string, count: number): number {
  const fd = openSync(path, 'r');
  try {
    const tail = new LineTail(count);
    for (let end = fstatSync(fd).size; end > 0; end -= BLOCK_BYTES) {
      const from = Math.max(0, end - BLOCK_BYTES);
      const block = Buffer.alloc(end - from);
      readSync(fd, block, 0, block.length, from);
      const start = tail.startIn(block);
      if (start !== undefined) return from + start;
    }
    return 0;
  } finally {
    closeSync(fd);
  }
}

/**
 * Drops the status lines that ffmpeg redraws, because `run` has its own progress line. It also drops control
 * characters, which a file's metadata may contain.
 */
function forTerminal(text: string): string {
  const lines = text.replaceAll('\r\n', '\n').replaceAll('\t', '    ').split('\n');
  return lines.map((line) => printable(line.slice(line.lastIndexOf('\r') + 1))).join('\n');
}
