/**
 * Writes the log lines of a process. A slow reader never blocks the process: lines are collected for a moment and
 * written without waiting. If the pipe is full, they are kept and written later. Beyond a limit new lines are dropped,
 * and one line in their place counts them.
 *
 * Redaction is the last step before a line is written. Lines up to PIPE_BUF are written as a whole, so daemons that
 * share a pipe do not mix their lines. The remaining lines are written when the process ends, also after process.exit
 * and an uncaught exception. That waits a limited time for the reader.
 *
 * Files take lines at once. A terminal that its user has stopped (Ctrl-S) does block the process.
 */
import { writeSync } from 'node:fs';
import { redactLine } from '@reelhost/protocol';

export const LOG_LIMITS = {
  /** Unwritten lines beyond this are dropped and counted. */
  bufferedBytes: 1024 * 1024,
  /** POSIX PIPE_BUF: a write of up to this many bytes to a pipe is atomic. */
  writeBytes: 4096,
  /**
   * How long lines are collected before they are written together. An urgent line is written at once, and so is a line
   * that comes at least this long after the last write.
   */
  gatherMs: 100,
  /** Time until the next try when the pipe was full. */
  retryMs: 50,
  /** How long an exiting process keeps trying to write its remaining lines to a full pipe. */
  exitPatienceMs: 1_000,
} as const;

const EXIT_POLL_MS = 5;

/**
 * The characters that JSON leaves unescaped but a terminal interprets: C1 controls, and those that change the direction
 * of text.
 */
const OBEYED = /[\u007f-\u009f\u061c\u200e\u200f\u2028-\u202e\u2066-\u2069]/g;

/** Returns a character's JSON escape sequence, such as `\u009b`. */
export function escapeCharacter(character: string): string {
  return `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`;
}

/** Redacts a line's secrets, and escapes the characters that a terminal would interpret. */
export function safeLine(line: string): string {
  return redactLine(line).replace(OBEYED, escapeCharacter);
}

export class LogOutput {
  /** The unwritten lines. The first entry may be the rest of a partial write. */
  readonly #lines: Buffer[] = [];
  #bufferedBytes = 0;
  #dropped = 0;
  #timer: NodeJS.Timeout | null = null;
  #isStuck = false;
  #flushedAt = Number.NEGATIVE_INFINITY;
  /** Whether the process is exiting. Timers then no longer fire, so lines are written at once or not at all. */
  #isEnding = false;

  /**
   * `beforeWriting` makes sure that the descriptor does not block. Lines that are still buffered are written when the
   * process exits.
   */
  constructor(
    private readonly fd: number,
    private readonly beforeWriting: () => void = () => undefined,
  ) {
    process.once('exit', () => this.#finish());
  }

  /** Takes one line with its line feed. An urgent line is written at once if possible. */
  write(line: string, isUrgent = false): void {
    const bytes = Buffer.from(safeLine(line));
    if (this.#dropped > 0 || this.#bufferedBytes + bytes.length > LOG_LIMITS.bufferedBytes) {
      this.#dropped += 1;
      return;
    }
    this.#add(bytes);
    if (this.#isStuck) return;
    if (isUrgent || this.#isEnding || performance.now() - this.#flushedAt >= LOG_LIMITS.gatherMs) this.flush();
    else this.#flushIn(LOG_LIMITS.gatherMs);
  }

  /** Writes as much as possible without waiting. */
  flush(): void {
    if (this.#timer !== null) clearTimeout(this.#timer);
    this.#timer = null;
    this.#flushedAt = performance.now();
    this.#isStuck = this.#writeAll() !== null;
    if (this.#isStuck) this.#flushIn(LOG_LIMITS.retryMs);
  }

  #add(line: Buffer): void {
    this.#lines.push(line);
    this.#bufferedBytes += line.length;
  }

  #flushIn(ms: number): void {
    if (this.#timer !== null) return;
    this.#timer = setTimeout(() => {
      this.#timer = null;
      this.flush();
    }, ms);
    this.#timer.unref();
  }

  /** Returns null when all lines are written, otherwise the error code: EAGAIN for a full pipe, ENOSPC, EPIPE … */
  #writeAll(): string | null {
    if (this.#bufferedBytes > 0) this.beforeWriting();
    while (this.#lines.length > 0) {
      const chunk = this.#nextChunk();
      // After EIO the chunk counts as written, because a terminal that was closed never comes back.
      let written = chunk.length;
      try {
        written = writeSync(this.fd, chunk);
      } catch (error) {
        const code = error instanceof Error && 'code' in error ? String(error.code) : 'error';
        if (code !== 'EIO') {
          this.#lines.unshift(chunk);
          return code;
        }
      }
      this.#bufferedBytes -= written;
      if (written < chunk.length) this.#lines.unshift(chunk.subarray(written));
      this.#sayWhatWasDropped();
    }
    return null;
  }

  #nextChunk(): Buffer {
    let bytes = 0;
    let count = 0;
    for (const line of this.#lines) {
      if (count > 0 && bytes + line.length > LOG_LIMITS.writeBytes) break;
      bytes += line.length;
      count += 1;
    }
    return Buffer.concat(this.#lines.splice(0, count));
  }

  /**
   * Queues a `log.dropped` line with the number of dropped lines, after a write has freed buffer space. Until then,
   * `write` drops every new line.
   */
  #sayWhatWasDropped(): void {
    if (this.#dropped === 0) return;
    const fields = { level: 40, time: new Date().toISOString(), pid: process.pid, event: 'log.dropped' };
    this.#add(Buffer.from(`${JSON.stringify({ ...fields, lines: this.#dropped })}\n`));
    this.#dropped = 0;
  }

  #finish(): void {
    const clock = new Int32Array(new SharedArrayBuffer(4));
    const endMs = performance.now() + LOG_LIMITS.exitPatienceMs;
    while (this.#writeAll() === 'EAGAIN' && performance.now() < endMs) Atomics.wait(clock, 0, 0, EXIT_POLL_MS);
    this.#isStuck = false;
    this.#isEnding = true;
  }
}

let stderr: LogOutput | null = null;

/** Returns this process's single writer for standard error, because two would mix their lines. */
export function stderrOutput(): LogOutput {
  stderr ??= new LogOutput(2, stopBlocking);
  return stderr;
}

/**
 * Makes standard error non-blocking if it is a pipe or a socket. Node does that only when it opens the stream, but all
 * processes that inherited the pipe share the mode, and any of them may reset it when it starts or ends. So this runs
 * before each write.
 */
function stopBlocking(): void {
  const stream: object = process.stderr;
  if (process.stderr.isTTY === true || !('_handle' in stream)) return;
  const handle = stream._handle;
  if (typeof handle !== 'object' || handle === null || !('setBlocking' in handle)) return;
  if (typeof handle.setBlocking === 'function') handle.setBlocking(false);
}
