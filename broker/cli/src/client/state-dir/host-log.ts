/**
 * Writes and reads the host's log in the state directory, which holds the JSON lines of `up` and its components. The
 * log consists of numbered files (pieces) of 1 MiB, of which the last eight are kept. A piece is never written again
 * once the next one exists. A reader that follows the log can therefore finish its piece and open the next without
 * missing a line, unless the next one has already been removed.
 *
 * Lines are not buffered, because the last lines matter most after a crash.
 */
import { closeSync, fstatSync, openSync, readdirSync, rmSync, writeSync } from 'node:fs';
import { type FileHandle, open } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as wait } from 'node:timers/promises';
import { makePrivateFolder } from '@reelhost/daemon/fs/private-folder';
import { HOST_FILES } from '@reelhost/daemon/host/host-files';
import { safeLine } from '@reelhost/daemon/log/log-output';

/** Writes one event with its fields. */
export type UpLog = (level: 'info' | 'warn' | 'error', event: string, fields?: Record<string, unknown>) => void;

/** Bounds of the log. */
export const HOST_LOG_LIMITS = { pieceBytes: 1024 * 1024, pieces: 8 } as const;
const POLL_MS = 200;
const READ_BYTES = 65_536;

/** Writes the log. */
export class HostLog {
  readonly #folder: string;
  #fd: number | null = null;
  #bytes = 0;
  #lost = 0;

  constructor(
    stateDir: string,
    private readonly limits: { readonly pieceBytes: number; readonly pieces: number } = HOST_LOG_LIMITS,
  ) {
    this.#folder = join(stateDir, HOST_FILES.hostLog);
  }

  /**
   * Appends one line, given without its line feed. Lines that are lost to a full disk are counted in a later
   * `log.dropped` event.
   */
  write(line: string): void {
    try {
      if (this.#lost > 0) {
        this.#append(JSON.stringify({ level: 40, time: new Date(), event: 'log.dropped', lines: this.#lost }));
        this.#lost = 0;
      }
      this.#append(line);
    } catch {
      this.#lost += 1;
    }
  }

  /**
   * Returns the descriptor of the current piece, which can also capture a process's crash output.
   * @throws the file system's error
   */
  open(): number {
    if (this.#fd !== null && this.#bytes < this.limits.pieceBytes) return this.#fd;
    makePrivateFolder(this.#folder);
    const numbers = piecesIn(this.#folder);
    const last = numbers.at(-1) ?? 0;
    const next = this.#fd === null ? Math.max(last, 1) : last + 1;
    const fd = openSync(join(this.#folder, nameOf(next)), 'a', 0o600);
    this.close();
    this.#fd = fd;
    this.#bytes = fstatSync(fd).size;
    for (const old of numbers.filter((number) => number <= next - this.limits.pieces)) {
      rmSync(join(this.#folder, nameOf(old)), { force: true });
    }
    return this.#bytes < this.limits.pieceBytes ? fd : this.open();
  }

  close(): void {
    if (this.#fd !== null) closeSync(this.#fd);
    this.#fd = null;
  }

  #append(line: string): void {
    const fd = this.open();
    this.#bytes += writeSync(fd, `${safeLine(line)}\n`);
  }
}

/**
 * Yields the lines of the log, oldest first. With `follow`, it waits for further lines until that signal is aborted,
 * and yields null whenever it has read everything.
 */
export async function* readHostLog(stateDir: string, follow?: AbortSignal): AsyncGenerator<string | null> {
  const folder = join(stateDir, HOST_FILES.hostLog);
  let at = 0;
  let piece: FileHandle | null = null;
  let rest = '';
  const buffer = Buffer.alloc(READ_BYTES);
  const decoder = new TextDecoder();
  try {
    while (follow?.aborted !== true) {
      // Look for the next piece before reading the current one. In the opposite order, lines that are appended between
      // the read and the check would be missed.
      const next = piecesIn(folder).find((number) => number > at);
      for (;;) {
        const { bytesRead } = (await piece?.read(buffer, 0, READ_BYTES, null)) ?? { bytesRead: 0 };
        if (bytesRead === 0) break;
        const lines = (rest + decoder.decode(buffer.subarray(0, bytesRead), { stream: true })).split('\n');
        rest = lines.pop() ?? '';
        yield* lines;
      }
      if (rest !== '' && (next !== undefined || follow === undefined)) yield rest;
      if (next !== undefined) {
        rest = '';
        await piece?.close();
        piece = await open(join(folder, nameOf(next))).catch(() => null);
        at = next;
      } else if (follow === undefined) return;
      else {
        yield null;
        await wait(POLL_MS, undefined, { signal: follow }).catch(() => undefined);
      }
    }
  } finally {
    await piece?.close();
  }
}

function piecesIn(folder: string): number[] {
  try {
    const numbers = readdirSync(folder).map((name) => Number(/^(\d{1,12})\.jsonl$/.exec(name)?.[1] ?? 0));
    return numbers.filter((number) => number > 0).sort((a, b) => a - b);
  } catch {
    return [];
  }
}

function nameOf(number: number): string {
  return `${String(number).padStart(6, '0')}.jsonl`;
}
