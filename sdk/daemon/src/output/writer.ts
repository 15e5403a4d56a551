/**
 * Writes the output of one execution, within its job's size limit. Over the limit, the output of earlier runs is
 * removed first. Then the run's start is kept, up to a quarter of the limit, and the oldest piece after that is evicted
 * to make space for each new one.
 *
 * A step's standard output is called its value. The pieces that hold the value have a size limit of their own, and are
 * never evicted for standard error. They are evicted when they reach that limit, or when the disk's free space falls to
 * the host's reserve, and the value then cannot be replayed. In the second case the step's reader still gets the whole
 * value, if the caller honours {@link OutputWriter.mustWait}.
 *
 * A write never throws, flushes, or keeps a file open. No file is touched before the first byte. The writer does not
 * use the host's reserve of free space, so that the journal can still be written.
 */
import { closeSync, constants, mkdirSync, openSync, rmSync, statSync, writevSync } from 'node:fs';
import { fullDiskCode } from '@reelhost/protocol/internal';
import { diskSpaceSync } from '../platform/disk-space.js';
import { flushFile, flushFolder } from '../platform/flush.js';
import { isProcessAlive } from '../platform/processes.js';
import {
  type GapReason,
  HEADER_BYTES,
  jobFolder,
  markGap,
  type OutputStream,
  type Piece,
  pathOf,
  piecesIn,
  removePiece,
  STREAMS,
} from './pieces.js';
import { type ReadPosition, readPositionIn } from './read-position.js';
import { PieceFile } from './reader.js';
import { markUnreplayable } from './unreplayable.js';

export interface OutputSource {
  readonly jobId: string;
  readonly executionId: string;
  readonly attempt: number;
}

export interface OutputLimits {
  readonly maxOutputBytes: number;
  /** The limit of the standard output, which is set only for a step. */
  readonly maxValueBytes?: number | undefined;
  readonly hostReserveBytes: number;
}

const PIECES = 16;
/**
 * The maximum size of a piece of a step's standard output, because a reader of the last lines loads a whole piece into
 * memory.
 */
const MAX_VALUE_PIECE_BYTES = 16 * 1_048_576;
const HEAD_SHARE = 1 / 4;
const MAX_RECORD_BYTES = 1_048_576;
/** Free space is measured again after this many bytes. */
const MEASURE_EVERY_BYTES = 1_048_576;
/**
 * The space that output leaves free in addition to the host's reserve, because the host refuses new work once it
 * reaches the reserve.
 */
const MARGIN_BYTES = 8 * 1_048_576;

/** How much of {@link MARGIN_BYTES} may be used for output that a program has written before it was made to wait. */
const OVERDRAFT_BYTES = 3 * 1_048_576;
/**
 * How long to wait for a step's reader to record its first read position. The command that submitted the step records
 * one with its first output, but never if it runs with `--json`.
 */
const READER_WITHIN_MS = 5_000;

interface Kept {
  readonly piece: Piece;
  readonly isValue?: boolean;
  bytes: number;
}

export class OutputWriter {
  /** The message of the first failure that lost output. */
  problem: string | undefined;
  #folder = '';
  /** The current run, which is undefined until the folder exists. */
  #run: Omit<Piece, 'offset'> | undefined;
  /** The job's pieces, oldest first. */
  #kept: Kept[] = [];
  /** Bytes that the last piece may still take. */
  #spaceInPiece = 0;
  #offset = 0;
  #isInGap = false;
  #unmeasured = Number.POSITIVE_INFINITY;
  /** Free bytes beyond the reserve and its margin, when they were last measured. */
  #spareBytes = 0;
  /**
   * The bytes that were evicted on a nearly full disk, and not written again yet. They are counted here because some
   * file systems report freed space late.
   */
  #reusableBytes = 0;
  #isValueCut = false;
  #reader: ReadPosition | undefined;
  #fullSince: number | undefined;

  constructor(
    private readonly outputDir: string,
    private readonly source: OutputSource,
    private readonly limits: OutputLimits,
  ) {}

  /**
   * Appends `bytes`, which begin at `offset` in the execution's output. Bytes that are already stored are skipped, and
   * bytes that are missing before `offset` are marked as a gap.
   */
  write(stream: OutputStream, bytes: Uint8Array, offset = this.#offset): void {
    const end = offset + bytes.length;
    try {
      if (end > this.#offset) this.#run ??= this.#begin();
      if (this.#run === undefined || end <= this.#offset) return;
      if (offset > this.#offset) this.#skipTo(offset, 'dropped');
      while (this.#offset < end) this.#append(this.#run, stream, bytes.subarray(this.#offset - offset));
    } catch (error) {
      const { code, message } = error as NodeJS.ErrnoException;
      const isFull = fullDiskCode(error) !== undefined;
      this.problem ??= isFull ? this.#fullDisk() : message;
      this.#skipTo(end, isFull ? 'full' : 'failed');
      if (this.#isValue(stream)) this.#cutValue();
      // The job's folder has been removed, so make the next write create it again.
      if (code === 'ENOENT') this.#run = undefined;
    }
  }

  /** Whether more output would evict bytes that a step's reader has not passed on yet. */
  mustWait(): boolean {
    if (this.#spareBytes >= 0 || this.#run === undefined) return false;
    const oldest = this.#oldestValue(this.#run.run);
    return this.#reusableBytes < MEASURE_EVERY_BYTES && oldest !== undefined && this.#isUnread(oldest, this.#run.run);
  }

  /** Makes a step's standard output survive a power cut. A failure becomes the {@link problem}. */
  flushValue(): Promise<void> {
    return this.#flush(this.#kept.filter(({ isValue }) => isValue));
  }

  /** Like {@link flushValue}, for all output of this run. */
  flush(): Promise<void> {
    return this.#flush(this.#kept.filter(({ piece }) => piece.run === this.#run?.run));
  }

  async #flush(pieces: readonly Kept[]): Promise<void> {
    if (pieces.length === 0) return;
    try {
      for (const { piece } of pieces) await flushFile(pathOf(this.#folder, piece));
      await Promise.all([this.#folder, this.outputDir].map(flushFolder));
    } catch (error) {
      this.problem ??= (error as Error).message;
    }
  }

  /**
   * Begins a run in the job's folder. If this execution has begun one before a restart of the broker, that run
   * continues.
   */
  #begin(): Omit<Piece, 'offset'> {
    const { jobId, executionId, attempt } = this.source;
    const folder = jobFolder(this.outputDir, jobId);
    this.#folder = folder;
    if (statSync(this.outputDir).uid !== process.geteuid?.())
      throw new Error(`${this.outputDir} belongs to another user`);
    let pieces: Piece[] = [];
    try {
      mkdirSync(folder, { mode: 0o700 });
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'EEXIST') throw error;
      pieces = piecesIn(folder);
      markUnreplayable(folder, false);
    }
    this.#kept = pieces.flatMap((piece) => (piece.gap ? [] : { piece, bytes: statSync(pathOf(folder, piece)).size }));
    // The end of the execution id serves as the run's tag, because the broker's ids end with random characters.
    const tag = Buffer.from(executionId.slice(-6)).toString('hex');
    const own = pieces.findLast((piece) => piece.tag === tag);
    if (own !== undefined) this.#offset = Math.max(this.#offset, own.offset + bytesIn(pathOf(folder, own)));
    return { run: own?.run ?? (pieces.at(-1)?.run ?? 0) + 1, attempt, tag };
  }

  /** Writes one record, with as many of the bytes as fit. */
  #append(run: Omit<Piece, 'offset'>, stream: OutputStream, bytes: Uint8Array): void {
    this.#requireSpace(run.run);
    const isValue = this.#isValue(stream);
    if (isValue && this.#kept.at(-1)?.isValue !== true) this.#spaceInPiece = 0;
    const last = this.#spaceInPiece > 0 ? this.#kept.at(-1) : undefined;
    const kept = last ?? { piece: { ...run, offset: this.#offset }, isValue, bytes: 0 };
    if (last === undefined) this.#spaceInPiece = this.#makeSpace(run.run, isValue);
    const length = Math.min(bytes.length, this.#spaceInPiece, MAX_RECORD_BYTES);
    const header = Buffer.allocUnsafe(HEADER_BYTES);
    header.writeUInt8(STREAMS.indexOf(stream) + 1);
    header.writeUIntBE(length, 1, 3);
    const path = pathOf(this.#folder, kept.piece);
    const { O_WRONLY, O_APPEND, O_CREAT, O_TRUNC } = constants;
    const fd = openSync(path, O_WRONLY | (last ? O_APPEND : O_CREAT | O_TRUNC), 0o600);
    try {
      if (writevSync(fd, [header, bytes.subarray(0, length)]) < HEADER_BYTES + length) throw noSpace();
    } catch (error) {
      if (last === undefined) rmSync(path, { force: true });
      throw error;
    } finally {
      closeSync(fd);
    }
    if (last === undefined) this.#kept.push(kept);
    kept.bytes += length;
    this.#spaceInPiece -= length;
    this.#offset += length;
    this.#unmeasured += length;
    this.#isInGap = false;
  }

  #requireSpace(run: number): void {
    if (this.#unmeasured < MEASURE_EVERY_BYTES) return;
    this.#spareBytes = diskSpaceSync(this.#folder).freeBytes - this.limits.hostReserveBytes - MARGIN_BYTES;
    if (this.#spareBytes >= 0) this.#reusableBytes = 0;
    else {
      while (this.#reusableBytes < MEASURE_EVERY_BYTES) {
        const oldest = this.#oldestValue(run);
        if (oldest === undefined && this.#mayUseMargin()) break;
        if (oldest === undefined) throw noSpace();
        if (this.#reusableBytes > -OVERDRAFT_BYTES && this.#isUnread(oldest, run)) break;
        this.#removeAtReserve(oldest, run);
      }
      this.#reusableBytes -= MEASURE_EVERY_BYTES;
    }
    this.#unmeasured = 0;
  }

  /**
   * Whether this is a step that may write into {@link MARGIN_BYTES}. Another step may have filled the disk, and this
   * step needs space for a few pieces that it can then evict and rewrite.
   */
  #mayUseMargin(): boolean {
    return this.limits.maxValueBytes !== undefined && this.#spareBytes + MARGIN_BYTES >= MEASURE_EVERY_BYTES;
  }

  /**
   * Returns the piece of a step's output to evict next when free disk space is within {@link MARGIN_BYTES} of the
   * host's reserve, or below it. That is a piece of an earlier run, or else the oldest piece of standard output that is
   * no longer being written. Returns undefined if no such piece exists or the job is not a step.
   */
  #oldestValue(run: number): Kept | undefined {
    if (this.limits.maxValueBytes === undefined) return undefined;
    return this.#kept.find((kept) => kept.piece.run !== run || (kept.isValue === true && kept !== this.#kept.at(-1)));
  }

  #isUnread({ piece, bytes }: Kept, run: number): boolean {
    if (piece.run !== run) return false;
    this.#reader = readPositionIn(this.#folder) ?? this.#reader;
    this.#fullSince ??= performance.now();
    if (this.#reader === undefined) return performance.now() - this.#fullSince < READER_WITHIN_MS;
    const readBytes = this.#reader.run === run ? this.#reader.offset : 0;
    return readBytes < piece.offset + bytes && isProcessAlive(this.#reader.pid);
  }

  #removeAtReserve(spare: Kept, run: number): void {
    this.#kept.splice(this.#kept.indexOf(spare), 1);
    removePiece(this.#folder, spare.piece, run);
    if (spare.piece.run === run) {
      if (!this.#isValueCut) markGap(this.#folder, { ...spare.piece, gap: 'full' });
      this.problem ??= this.#fullDisk();
      this.#cutValue();
    }
    this.#reusableBytes += spare.bytes;
  }

  /** Evicts pieces until the output is below its limit. @returns the size of the next piece */
  #makeSpace(run: number, isValue: boolean): number {
    const limit = (isValue && this.limits.maxValueBytes) || this.limits.maxOutputBytes;
    for (;;) {
      const competitors = this.#kept.filter((kept) => kept.piece.run !== run || (kept.isValue === true) === isValue);
      const free = limit - competitors.reduce((sum, { bytes }) => sum + bytes, 0);
      if (free > 0) return Math.min(free, Math.ceil(limit / PIECES), isValue ? this.#valuePieceBytes() : free);
      const isSpare = ({ piece }: Kept): boolean => piece.run !== run || piece.offset >= limit * HEAD_SHARE;
      const spare = (competitors.find(isSpare) ?? competitors.at(-1)) as Kept;
      this.#kept.splice(this.#kept.indexOf(spare), 1);
      removePiece(this.#folder, spare.piece, run);
      if (spare.isValue !== true) continue;
      this.problem ??= `it has more than ${limit} bytes (max_step_output_bytes)`;
      this.#cutValue();
    }
  }

  /**
   * Returns the size of a piece of a step's standard output. It is smaller on a small disk, so that the oldest piece
   * can be evicted while a reader is at the newer ones.
   */
  #valuePieceBytes(): number {
    const capacity = this.#kept.reduce((sum, { bytes }) => sum + bytes, this.#spareBytes);
    return Math.min(Math.max(Math.ceil(capacity / PIECES), MEASURE_EVERY_BYTES), MAX_VALUE_PIECE_BYTES);
  }

  #isValue(stream: OutputStream): boolean {
    return stream === 'stdout' && this.limits.maxValueBytes !== undefined;
  }

  #cutValue(): void {
    if (this.#run !== undefined) this.#isValueCut ||= markUnreplayable(this.#folder, true);
  }

  #fullDisk(): string {
    return `the disk of ${this.outputDir} is full`;
  }

  #skipTo(offset: number, gap: GapReason): void {
    this.#offset = offset;
    this.#spaceInPiece = 0;
    if (this.#run !== undefined) this.#isInGap ||= markGap(this.#folder, { ...this.#run, offset, gap });
  }
}

function bytesIn(path: string): number {
  const file = new PieceFile(path);
  try {
    let bytes = 0;
    for (const part of file.read()) if (part.kind === 'bytes') bytes += part.bytes.length;
    return bytes;
  } finally {
    file.close();
  }
}

function noSpace(): Error {
  return Object.assign(new Error('no space'), { code: 'ENOSPC' });
}
