/** Reads a job's output while it is written or afterwards. It takes no lock, so it never holds up the writer. */
import { closeSync, fstatSync, openSync, readSync } from 'node:fs';
import { setTimeout as wait } from 'node:timers/promises';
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

/** Where a reader of one piece stands. */
export interface RecordPosition {
  /** The position in the file. */
  readonly position: number;
  readonly stream: OutputStream;
  /** Bytes of the current record that are still to come. */
  readonly left: number;
}

/** Where a reader of all runs stands, so that another reader can go on from there. */
export interface ReaderPosition {
  readonly piece: Piece;
  /** The offset of the next byte in the run. */
  readonly offset: number;
  readonly isInGap: boolean;
  readonly record: RecordPosition;
}

const FILE_START: RecordPosition = { position: 0, stream: 'stdout', left: 0 };
const FILE_END: RecordPosition = { ...FILE_START, position: Number.MAX_SAFE_INTEGER };

/** How a log in a job's result begins if it holds only the end of the job's standard error. */
export const EARLIER_LINES = '[earlier lines are in';

const READ_BYTES = 1_048_576;
const LINE_FEED = 10;
const POLL_MS = 50;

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
  /** Whether this reader leaves out earlier runs. */
  readonly skipsRuns: boolean;
  /**
   * The tags of the runs that this reader has skipped or begun. Run numbers cannot serve here, because they start over
   * when the size limit for all jobs' output removes the job's folder.
   */
  readonly #passed: Set<string>;
  #piece: Piece | undefined;
  #file: PieceFile | undefined;
  /** The offset of the next byte in the run. */
  #offset = 0;
  #isInGap = false;
  /** Whether the piece at which this reader has resumed is gone, and no later piece of its run shows the gap. */
  #isCutOff = false;
  /** Where reading starts: the first piece, and the offset in its run of the first byte to return. */
  #start: { readonly piece: Piece; readonly offset: number } | undefined;

  /**
   * Without `attempt`, the reader starts at the first run. With it, the reader starts at the last run, or at the next
   * new run if the last one belongs to an earlier attempt.
   */
  constructor(outputDir: string, jobId: string, attempt?: number) {
    this.#folder = jobFolder(outputDir, jobId);
    const pieces = piecesIn(this.#folder);
    const last = pieces.at(-1);
    const firstRun = attempt === undefined || last === undefined ? 1 : last.run + Number(last.attempt < attempt);
    this.#passed = new Set(pieces.filter(({ run }) => run < firstRun).map(({ tag }) => tag));
    this.skipsRuns = this.#passed.size > 0;
  }

  /**
   * Begins with the last `count` lines of the last run, of both streams together. It reads only the pieces that hold
   * them. Call it before {@link read}.
   */
  skipToLastLines(count: number): void {
    const all = piecesIn(this.#folder).filter(({ tag }) => !this.#passed.has(tag));
    const run = all.filter(({ tag }) => tag === all.at(-1)?.tag);
    for (const { tag } of all) if (tag !== run[0]?.tag) this.#passed.add(tag);
    const tail = new LineTail(count);
    for (const piece of run.reverse()) {
      const start = piece.gap === undefined ? tail.startIn(bytesOf(pathOf(this.#folder, piece))) : undefined;
      if (start === undefined) continue;
      this.#start = { piece, offset: piece.offset + start };
      return;
    }
  }

  /** The position after the last part, unless that is a `run`. Undefined before the first part. */
  get position(): ReaderPosition | undefined {
    const record = this.#file?.position ?? FILE_END;
    return this.#piece && { piece: this.#piece, offset: this.#offset, isInGap: this.#isInGap, record };
  }

  /** Goes on where another reader has stopped. Call it before {@link read}. */
  resume({ piece, offset, isInGap, record }: ReaderPosition): void {
    const pieces = piecesIn(this.#folder);
    // If the run is not there, the folder was removed, and all runs in it are newer.
    const run = pieces.find(({ tag }) => tag === piece.tag)?.run ?? 0;
    for (const other of pieces) if (other.run <= run) this.#passed.add(other.tag);
    this.#piece = piece;
    this.#offset = offset;
    this.#isInGap = isInGap;
    try {
      if (piece.gap === undefined) this.#file = new PieceFile(pathOf(this.#folder, piece), record);
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'ENOENT') throw error;
      this.#isCutOff = run > 0 && this.#next()?.tag !== piece.tag;
    }
  }

  /** Everything that is new since the last call, in parts of at most `blockBytes`. */
  *read(blockBytes = READ_BYTES): Generator<OutputPart> {
    if (this.#isCutOff && !this.#isInGap) {
      this.#isCutOff = false;
      this.#isInGap = true;
      yield { kind: 'gap', reason: 'limit' };
    }
    for (;;) {
      // Check for a successor before reading, because only then is the piece's end known to be final.
      const isComplete = this.#next() !== undefined;
      for (const part of this.#file?.read(blockBytes) ?? []) {
        const skipped = this.#piece?.tag === this.#start?.piece.tag ? (this.#start?.offset ?? 0) - this.#offset : 0;
        if (part.kind === 'bytes') this.#offset += part.bytes.length;
        this.#isInGap = part.kind === 'gap';
        if (part.kind !== 'bytes' || skipped <= 0) yield part;
        else if (skipped < part.bytes.length) yield { ...part, bytes: part.bytes.subarray(skipped) };
      }
      if (!isComplete) return;
      // List the pieces again, because the consumer may have taken a long time.
      const next = this.#next();
      if (next !== undefined) yield* this.#enter(next);
    }
  }

  /** Yields the output as it is written, and the rest of it once `ended` has settled. It then closes this reader. */
  async *follow(ended: Promise<unknown>): AsyncGenerator<OutputPart> {
    const ending = new AbortController();
    const end = (): void => ending.abort();
    ended.then(end, end);
    try {
      while (!ending.signal.aborted) {
        yield* this.read();
        await wait(POLL_MS, undefined, { signal: ending.signal }).catch(() => undefined);
      }
      yield* this.read();
    } finally {
      this.close();
    }
  }

  close(): void {
    this.#file?.close();
    this.#file = undefined;
  }

  #next(): Piece | undefined {
    const at = this.#piece;
    const first = this.#start?.piece;
    return piecesIn(this.#folder).find((piece) => {
      if (piece.tag === at?.tag) return comparePieces({ ...piece, run: at.run }, at) > 0;
      return !this.#passed.has(piece.tag) && (piece.tag !== first?.tag || comparePieces(piece, first) >= 0);
    });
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
    const runStart = piece.tag === this.#start?.piece.tag ? this.#start.piece.offset : 0;
    const missing = piece.offset - (isNewRun ? runStart : this.#offset);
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

/** Finds where the last lines of a text begin. It takes the text in blocks, from the last to the first. */
export class LineTail {
  #isAtEnd = true;

  constructor(private missing: number) {}

  /** Returns the index in this block at which the last lines begin, or undefined if they begin in an earlier block. */
  startIn(block: Buffer): number | undefined {
    if (this.missing === 0) return block.length;
    // Ignore a line feed at the very end of the text, because no line follows it.
    let end = block.length - Number(this.#isAtEnd && block.at(-1) === LINE_FEED);
    this.#isAtEnd &&= block.length === 0;
    while (end > 0) {
      end = block.lastIndexOf(LINE_FEED, end - 1);
      if (end >= 0 && --this.missing === 0) return end + 1;
    }
    return undefined;
  }
}

/** Reads both streams of a piece. The result is empty if the writer has just removed the piece. */
function bytesOf(path: string): Buffer {
  let file: PieceFile | undefined;
  try {
    file = new PieceFile(path);
    return Buffer.concat([...file.read()].flatMap((part) => (part.kind === 'bytes' ? [part.bytes] : [])));
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'ENOENT') throw error;
    return Buffer.alloc(0);
  } finally {
    file?.close();
  }
}

/**
 * Reads the records of one piece. It keeps the file open, so it can go on reading after the writer removes the piece.
 */
export class PieceFile {
  readonly #fd: number;
  #position: number;
  #stream: OutputStream;
  #left: number;

  constructor(path: string, { position, stream, left }: RecordPosition = FILE_START) {
    this.#fd = openSync(path, 'r');
    this.#position = position;
    this.#stream = stream;
    this.#left = left;
  }

  /** The position after the last part that {@link read} has yielded. */
  get position(): RecordPosition {
    return { position: this.#position, stream: this.#stream, left: this.#left };
  }

  /**
   * Yields the data that is new since the last call. It joins consecutive records of one stream, so that the consumer
   * needs only one write for many short lines.
   */
  *read(blockBytes = READ_BYTES): Generator<OutputPart> {
    for (;;) {
      const from = this.#position;
      const size = Math.min(fstatSync(this.#fd).size - from, blockBytes);
      if (size < (this.#left === 0 ? HEADER_BYTES : 1)) return;
      const block = Buffer.allocUnsafe(size);
      const length = readSync(this.#fd, block, 0, size, from);
      let [at, start, end] = [0, 0, 0];
      while (at < length) {
        if (this.#left === 0) {
          if (length - at < HEADER_BYTES) break;
          const stream = STREAMS[block.readUInt8(at) - 1];
          if (stream !== this.#stream && end > start) {
            this.#position = from + at;
            yield { kind: 'bytes', stream: this.#stream, bytes: block.subarray(start, end) };
            start = end;
          }
          if (stream === undefined) {
            // The record names no valid stream, for example because a power cut has left zeros. Skip the rest of the
            // piece.
            this.#position = FILE_END.position;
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
      this.#position = from + at;
      if (end > start) yield { kind: 'bytes', stream: this.#stream, bytes: block.subarray(start, end) };
    }
  }

  close(): void {
    closeSync(this.#fd);
  }
}
