/**
 * Writes a step's standard output to a file that was opened with `>>`. It notes where the bytes go, and a replay
 * writes none that are still there. If any of them differs, the replay appends all of its output.
 */
import { fstatSync, openSync, readFileSync, readSync } from 'node:fs';
import { join } from 'node:path';
import { writeWhole } from '@reelhost/daemon/fs/whole-file';
import { type RedirectLog, tryTo } from './redirect-log.js';

/** A part of the file that holds the step's output. Other writers' bytes may lie between two parts. */
type Extent = [start: number, end: number];

const CHUNK_BYTES = 1 << 20;

/** Returns a field of the kernel's description of standard output, as text. */
export function stdoutField(name: 'pos' | 'flags'): string {
  const fields = readFileSync('/proc/self/fdinfo/1', 'utf8').matchAll(/^(pos|flags):\t(\d+)/gm);
  return [...fields].find((field) => field[1] === name)?.[2] ?? '0';
}

export class AppendedOutput {
  readonly #note: string;
  #extents: Extent[];
  /** How many bytes of the output were found in the file. Undefined once this command has begun to append. */
  #found: number | undefined = 0;
  #reader: number | undefined;

  constructor(
    log: RedirectLog,
    path: string,
    jobId: string,
    private readonly append: (bytes: Buffer) => void,
  ) {
    this.#note = join(log.folder, jobId);
    // Read the size before the log, so that the log names every step whose bytes the size includes.
    const { size } = fstatSync(1);
    const writes = log.read().flatMap((entry) => (entry.kind === 'written' && entry.path === path ? entry : []));
    const at = writes.findLastIndex(({ job }) => job === jobId);
    const noted = at < 0 ? [] : (tryTo(() => JSON.parse(readFileSync(this.#note, 'utf8')) as Extent[]) ?? []);
    // If the script has emptied the file since, another step may have put equal bytes in the same place.
    const isRefilled = writes.slice(at + 1).some((w) => w.run !== writes[at]?.run && w.size <= (noted[0]?.[0] ?? 0));
    this.#extents = isRefilled || noted.some(([, end]) => end > size) ? [] : noted;
    // Flush only once, because a step may print many times a second.
    process.once('exit', () => this.#found === undefined && this.#save({ flush: true }));
  }

  write(bytes: Buffer): void {
    const found = this.#found;
    if (found === undefined) return this.#append(bytes);
    const earlier = this.#extents;
    const held = tryTo(() => this.#read(earlier, found, bytes.length));
    if (held?.equals(bytes.subarray(0, held.length)) === true) {
      this.#found = held.length === bytes.length ? found + held.length : undefined;
      return this.#append(bytes.subarray(held.length));
    }
    this.#extents = [];
    this.#found = undefined;
    // The bytes that have matched so far are no longer in memory, but the file has them.
    for (let from = 0; from < found; from += CHUNK_BYTES)
      this.#append(this.#read(earlier, from, Math.min(CHUNK_BYTES, found - from)));
    this.#append(bytes);
  }

  /** Reads up to `length` bytes of the step's earlier output from the file, beginning at that output's byte `from`. */
  #read(extents: readonly Extent[], from: number, length: number): Buffer {
    const parts: Buffer[] = [];
    let before = 0;
    for (const [start, end] of extents) {
      const first = Math.max(start, start + from - before);
      const part = Buffer.alloc(Math.max(0, Math.min(end, start + from + length - before) - first));
      before += end - start;
      if (part.length === 0) continue;
      this.#reader ??= openSync('/proc/self/fd/1', 'r');
      if (readSync(this.#reader, part, 0, part.length, first) < part.length) throw new Error('the file has shrunk');
      parts.push(part);
    }
    return Buffer.concat(parts);
  }

  #append(bytes: Buffer): void {
    if (bytes.length === 0) return;
    this.append(bytes);
    const end = Number(stdoutField('pos'));
    const last = this.#extents.at(-1);
    if (last?.[1] === end - bytes.length) last[1] = end;
    else this.#extents.push([end - bytes.length, end]);
    this.#save({ flush: false });
  }

  #save(options: { flush: boolean }): void {
    tryTo(() => writeWhole(this.#note, JSON.stringify(this.#extents), options));
  }
}
