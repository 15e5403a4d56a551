/** Follows the end of a job's output, in bounded memory and with bounded work per poll. */
import { closeSync, openSync, readSync, statSync } from 'node:fs';
import { jobFile } from '@reelhost/daemon/contracts/local-run';
import { outputDirOf } from '@reelhost/daemon/output/pieces';
import { type OutputPart, OutputReader } from '@reelhost/daemon/output/reader';
import { isJobId } from '@reelhost/protocol';
import { gapText } from '../logs/job-output.js';

const TAIL_BYTES = 262_144;
/** Reading starts this many lines before the end, so a long job's earlier output is skipped. */
const TAIL_LINES = 10_000;
/** A poll's time is limited, so that keys are handled even if a job writes faster than its output is read. */
const MAX_POLL_MS = 50;

export class OutputTail {
  readonly #reader: OutputReader | undefined;
  #parts: Iterator<OutputPart> | undefined;
  #chunks: Buffer[] = [];
  #bytes = 0;
  #text = '';

  constructor(
    private readonly stateDir: string,
    readonly id: string,
  ) {
    if (isJobId(id)) this.#reader = new OutputReader(outputDirOf(stateDir), id, 0);
    this.#reader?.skipToLastLines(TAIL_LINES);
  }

  /**
   * Returns the end of both streams in the order written, or of ffmpeg's log for an encode. Empty if nothing is kept.
   */
  read(): string {
    if (this.#reader === undefined) return '';
    let isChanged = false;
    this.#parts ??= this.#reader.read();
    for (const until = performance.now() + MAX_POLL_MS; this.#parts !== undefined && performance.now() < until; ) {
      const next = this.#parts.next();
      if (next.done === true) this.#parts = undefined;
      else this.#add(next.value);
      isChanged ||= next.done !== true;
    }
    if (isChanged) this.#text = this.#tail().toString();
    return this.#text || fileTail(jobFile(this.stateDir, this.id, 'log'));
  }

  close(): void {
    this.#reader?.close();
  }

  #add(part: OutputPart): void {
    if (part.kind === 'run' && this.#bytes === 0) return;
    const note = part.kind === 'gap' ? gapText(part) : 'the job runs again';
    // Copy the bytes, because a slice would keep the whole block that was read in memory.
    const bytes = part.kind === 'bytes' ? Buffer.from(part.bytes.subarray(-TAIL_BYTES)) : Buffer.from(`\n[${note}]\n`);
    this.#chunks.push(bytes);
    this.#bytes += bytes.length;
    if (this.#bytes > 2 * TAIL_BYTES) this.#tail();
  }

  #tail(): Buffer {
    const tail = Buffer.concat(this.#chunks).subarray(-TAIL_BYTES);
    [this.#chunks, this.#bytes] = [[tail], tail.length];
    return tail;
  }
}

function fileTail(path: string): string {
  const size = statSync(path, { throwIfNoEntry: false })?.size ?? 0;
  if (size === 0) return '';
  const fd = openSync(path, 'r');
  try {
    const tail = Buffer.allocUnsafe(Math.min(size, TAIL_BYTES));
    return tail.toString('utf8', 0, readSync(fd, tail, 0, tail.length, size - tail.length));
  } finally {
    closeSync(fd);
  }
}
