/** Follows the end of a job's output, in bounded memory and with bounded work per poll. */

import { gapText } from '@reelhost/daemon/output/gap-text';
import { outputDirOf } from '@reelhost/daemon/output/pieces';
import { type OutputPart, OutputReader } from '@reelhost/daemon/output/reader';
import { isJobId } from '@reelhost/protocol';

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
    stateDir: string,
    readonly id: string,
  ) {
    if (isJobId(id)) this.#reader = new OutputReader(outputDirOf(stateDir), id, 0);
    this.#reader?.skipToLastLines(TAIL_LINES);
  }

  /** Returns the end of both streams in the order written. Empty if nothing is kept. */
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
    return this.#text;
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
