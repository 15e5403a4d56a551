/** Reads a job's output while it is written or afterwards. It takes no lock, so it never holds up the writer. */
import { closeSync, fstatSync, openSync, readSync } from 'node:fs';
import {
  comparePieces,
  type GapReason,
  HEADER_BYTES,
  jobFolder,
  type OutputStream,
  type Piece,
  pathOf,
  piecesIn,
  STREAMS,
} from './pieces.js';

export type OutputPart =
  | { readonly kind: 'bytes'; readonly stream: OutputStream; readonly bytes: Buffer }
  /** `bytes`: how many are missing, if that is known. */
  | { readonly kind: 'gap'; readonly reason: GapReason; readonly bytes?: number }
  /** A run begins. */
  | { readonly kind: 'run'; readonly run: number; readonly attempt: number };

const READ_BYTES = 1_048_576;

/** The output of the job's last run, as far as it is written. */
export function* readOutput(outputDir: string, jobId: string): Generator<OutputPart> {
  const reader = new OutputReader(outputDir, jobId, 0);
  try {
    yield* reader.read();
  } finally {
    reader.close();
  }
}

export class OutputReader {
  readonly #folder: string;
  /** Whether it leaves out earlier runs. */
  readonly skipsRuns: boolean;
  /** Tags of the runs that are left out or begun. Numbers start again if the folder is removed over the total limit. */
  readonly #passed: Set<string>;
  #piece: Piece | undefined;
  #file: PieceFile | undefined;
  /** Of the next byte in the run. */
  #offset = 0;
  #isInGap = false;

  /** Begins with the last run, unless that is of an attempt before `attempt`. Without one it begins with the first. */
  constructor(outputDir: string, jobId: string, attempt?: number) {
    this.#folder = jobFolder(outputDir, jobId);
    const pieces = piecesIn(this.#folder);
    const last = pieces.at(-1);
    const firstRun = attempt === undefined || last === undefined ? 1 : last.run + Number(last.attempt < attempt);
    this.#passed = new Set(pieces.filter(({ run }) => run < firstRun).map(({ tag }) => tag));
    this.skipsRuns = this.#passed.size > 0;
  }

  /** Everything that is new since the last call. */
  *read(): Generator<OutputPart> {
    for (;;) {
      // Asked before the piece is read: with a successor, its end is final.
      const isComplete = this.#next() !== undefined;
      for (const part of this.#file?.read() ?? []) {
        if (part.kind === 'bytes') this.#offset += part.bytes.length;
        this.#isInGap = part.kind === 'gap';
        yield part;
      }
      if (!isComplete) return;
      // Asked again, because the consumer may have taken long.
      const next = this.#next();
      if (next !== undefined) yield* this.#enter(next);
    }
  }

  close(): void {
    this.#file?.close();
    this.#file = undefined;
  }

  #next(): Piece | undefined {
    const at = this.#piece;
    return piecesIn(this.#folder).find((piece) =>
      piece.tag === at?.tag ? comparePieces({ ...piece, run: at.run }, at) > 0 : !this.#passed.has(piece.tag),
    );
  }

  *#enter(piece: Piece): Generator<OutputPart> {
    this.close();
    try {
      if (piece.gap === undefined) this.#file = new PieceFile(pathOf(this.#folder, piece));
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code === 'ENOENT') return;
      throw error;
    }
    const isNewRun = piece.tag !== this.#piece?.tag;
    const missing = piece.offset - (isNewRun ? 0 : this.#offset);
    const isSaid = this.#isInGap && !isNewRun;
    this.#piece = piece;
    this.#passed.add(piece.tag);
    this.#offset = piece.offset;
    this.#isInGap = isSaid || piece.gap !== undefined || missing > 0;
    if (isNewRun) yield { kind: 'run', run: piece.run, attempt: piece.attempt };
    if (isSaid || !this.#isInGap) return;
    yield piece.gap === undefined
      ? { kind: 'gap', reason: 'limit', bytes: missing }
      : { kind: 'gap', reason: piece.gap };
  }
}

/** The records of one piece. It stays readable when the writer removes it. */
export class PieceFile {
  readonly #fd: number;
  #position = 0;
  #stream: OutputStream = 'stdout';
  /** Bytes of the current record that are still to come. */
  #left = 0;

  constructor(path: string) {
    this.#fd = openSync(path, 'r');
  }

  /** Joins neighbouring records of one stream, so that many short lines cost the consumer one write. */
  *read(): Generator<OutputPart> {
    for (;;) {
      const size = Math.min(fstatSync(this.#fd).size - this.#position, READ_BYTES);
      if (size < (this.#left === 0 ? HEADER_BYTES : 1)) return;
      const block = Buffer.allocUnsafe(size);
      const length = readSync(this.#fd, block, 0, size, this.#position);
      let [at, start, end] = [0, 0, 0];
      while (at < length) {
        if (this.#left === 0) {
          if (length - at < HEADER_BYTES) break;
          const stream = STREAMS[block.readUInt8(at) - 1];
          if (stream !== this.#stream && end > start) {
            yield { kind: 'bytes', stream: this.#stream, bytes: block.subarray(start, end) };
            start = end;
          }
          if (stream === undefined) {
            // A power cut can leave zeros.
            this.#position = Number.POSITIVE_INFINITY;
            yield { kind: 'gap', reason: 'failed' };
            return;
          }
          this.#stream = stream;
          this.#left = block.readUIntBE(at + 1, 3);
          at += HEADER_BYTES;
        }
        const taken = block.copy(block, end, at, Math.min(at + this.#left, length));
        [at, end] = [at + taken, end + taken];
        this.#left -= taken;
      }
      this.#position += at;
      if (end > start) yield { kind: 'bytes', stream: this.#stream, bytes: block.subarray(start, end) };
    }
  }

  close(): void {
    closeSync(this.#fd);
  }
}
