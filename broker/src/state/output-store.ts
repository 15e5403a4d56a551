/**
 * Stores the output that executors send, and removes it once retention has removed its job. Above
 * `max_output_total_bytes`, the oldest output is removed first, and that of running jobs last. Output that a dependent
 * job may still read stays.
 *
 * The command executor writes its files itself, so sizes come from the disk. The directory is listed only when it has
 * changed, and a job is measured only while it runs and once after that. A job that prints nothing costs nothing here.
 */

import { existsSync, mkdirSync, readdirSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { setImmediate as nextRound } from 'node:timers/promises';
import type { Logger } from '@reelhost/daemon/log/daemon-log';
import { writePeakMemory } from '@reelhost/daemon/output/peak-memory';
import { pathOf, piecesIn, REMOVED, removePiece } from '@reelhost/daemon/output/pieces';
import { REDIRECTS } from '@reelhost/daemon/output/redirects';
import { freeUnreplayable, isUnreplayable } from '@reelhost/daemon/output/unreplayable';
import { OutputWriter } from '@reelhost/daemon/output/writer';
import { isJobId } from '@reelhost/protocol';
import type { Effect, Settings } from '../core/index.js';
import type { MaintenanceTask } from '../guards/housekeeping.js';
import { type OutputRead, outputReply } from './output-pages.js';

export interface KnownJobs {
  /** The job id of each execution, by execution id. */
  running(): ReadonlyMap<string, string>;
  isKept(jobId: string): boolean;
  /** Whether the job has become a tombstone in the journal, for example through `remove`. */
  isRemoved?(jobId: string): boolean;
  /**
   * Whether the job's output must be kept because another job may still read it. A job needs the output of its
   * dependencies and of its steps until it has succeeded.
   */
  isNeeded(jobId: string): boolean;
  /** Whether the job is a step whose parent job still runs. The parent may then be reading the step's output. */
  mayBeRead?(jobId: string): boolean;
}

interface Entry {
  bytes: number;
  writtenAt: number;
}

/** The disk block size to which file sizes are rounded up, so that the output limit also bounds the number of files. */
const BLOCK_BYTES = 4_096;
/** An allowance for the partly filled disk blocks of one job's files. */
const OVERHEAD_BYTES = 16 * BLOCK_BYTES;
const SLICE_MS = 5;
/** The pause after listing the output directory, as a multiple of the time that the listing took. */
const LISTING_PAUSE = 50;
/** The output directory counts as changed for this long after its mtime, because some file systems round that time. */
const COARSE_MS = 2_000;
/** Eviction continues down to this share of the limit, so that the next scans need not sort and evict again. */
const LOW_WATER = 0.95;
/**
 * Output that other jobs still need is never evicted. It counts towards the total limit only up to this share of that
 * limit, so that it cannot displace all other output.
 */
const NEEDED_SHARE = 0.5;

export class OutputStore implements MaintenanceTask {
  readonly everyMs = 500;
  /** The size and last write time of each job's output, by job id. */
  readonly #entries = new Map<string, Entry>();
  /** The jobs whose output the next scan must measure, or delete if the job is no longer in the journal. */
  readonly #changed = new Set<string>();
  /** The open writers, by execution id. */
  readonly #writers = new Map<string, OutputWriter>();
  /** The jobs whose output was not evicted because other jobs need it. Empty while all output fits the total limit. */
  #needed: string[] = [];
  /**
   * Finished steps whose stored standard output is marked as unusable for a replay. The client that reads such output
   * normally deletes it. In case that client was killed, this store deletes it once the step's parent job has stopped.
   */
  readonly #unreplayable = new Set<string>();
  #bytes = 0;
  #listedAt = 0;
  #listAgainAt = 0;
  #sliceEnd = 0;
  #round: Promise<void> | undefined;
  #isClosed = false;
  #lastProblem: string | undefined;

  constructor(
    private readonly directory: string,
    private readonly limits: Pick<Settings, 'maxOutputBytes' | 'maxOutputTotalBytes' | 'hostReserveBytes'>,
    private readonly jobs: KnownJobs,
    private readonly log: Logger,
  ) {}

  /** Makes the directory. Executors never do, because they may run as another user. */
  open(): void {
    try {
      if (!existsSync(this.directory)) mkdirSync(this.directory, { mode: 0o700 });
    } catch (error) {
      this.#warn(error);
    }
  }

  write({ source, stream, data, offset }: Extract<Effect, { kind: 'writeOutput' }>): void {
    const writer = this.#writers.get(source.executionId) ?? new OutputWriter(this.directory, source, this.limits);
    this.#writers.set(source.executionId, writer);
    const wasWhole = writer.problem === undefined;
    writer.write(stream, Buffer.from(data, 'base64'), offset);
    if (wasWhole && writer.problem !== undefined)
      this.log.warn({ event: 'job.log', jobId: source.jobId, msg: `output is not kept: ${writer.problem}` });
  }

  /** Returns the reply to `read_output`, with at most `spaceChars` characters of output. */
  read(read: OutputRead, spaceChars: number): string {
    return outputReply(this.directory, read, spaceChars);
  }

  noteGpuPeak({ jobId, peak }: Extract<Effect, { kind: 'noteGpuPeak' }>): void {
    writePeakMemory(this.directory, jobId, peak, 'peak-gpu-memory');
  }

  /** Makes the next scan recheck a job's output. Call it when the job starts again or retention has forgotten it. */
  changed(jobId: string): void {
    if (this.#entries.has(jobId)) this.#changed.add(jobId);
  }

  /** Removes a job's output, and leaves a marker file by which a reader learns that what it has read is incomplete. */
  remove(jobId: string): void {
    try {
      rmSync(join(this.directory, jobId + REDIRECTS), { recursive: true, force: true });
      if (existsSync(join(this.directory, jobId))) this.#evict(jobId);
    } catch (error) {
      this.#warn(error);
    }
  }

  run(): Promise<void> {
    this.#round ??= this.#scan()
      .catch((error: unknown) => this.#warn(error))
      .finally(() => {
        this.#round = undefined;
      });
    return this.#round;
  }

  /** Stops a scan that is in progress. Call it before the journal closes. */
  close(): void {
    this.#isClosed = true;
  }

  async #scan(): Promise<void> {
    await this.#list();
    await this.#each(this.#needed, (id) => this.jobs.isNeeded(id) || this.#changed.add(id));
    await this.#each([...this.#unreplayable], (id, isRunning) => this.#freeUnread(id, isRunning));
    if (this.#changed.size + this.#writers.size === 0) return;
    this.#needed = [];
    const executions = this.jobs.running();
    for (const id of this.#writers.keys()) if (!executions.has(id)) this.#writers.delete(id);
    await this.#each([...this.#changed], (id, isRunning) => {
      if (!isRunning) this.#changed.delete(id);
      // A crash may have come between the removal of a job and that of its files.
      if (!isRunning && !this.#entries.has(id) && this.jobs.isRemoved?.(id) === true) this.remove(id);
      if (isRunning || this.jobs.isKept(id)) this.#measure(id);
      else this.#forget(id);
      if (!isRunning && isUnreplayable(this.directory, id)) this.#unreplayable.add(id);
    });
    const { maxOutputTotalBytes } = this.limits;
    if (this.#bytes <= maxOutputTotalBytes) return;
    // Only a step's output can far exceed `max_output_bytes`. Evict it first, or it would displace the output of every
    // earlier job.
    const isOversized = ({ bytes }: Entry): boolean => bytes > 2 * (this.limits.maxOutputBytes + OVERHEAD_BYTES);
    const oldestFirst = [...this.#entries]
      .filter(([, { bytes }]) => bytes > 0)
      .sort(([, a], [, b]) => Number(isOversized(b)) - Number(isOversized(a)) || a.writtenAt - b.writtenAt)
      .map(([id]) => id);
    let neededBytes = 0;
    await this.#each(oldestFirst, (id) => {
      if (!this.jobs.isNeeded(id)) return;
      this.#needed.push(id);
      neededBytes += this.#entries.get(id)?.bytes ?? 0;
    });
    const limit = maxOutputTotalBytes + Math.max(0, neededBytes - maxOutputTotalBytes * NEEDED_SHARE);
    await this.#each(oldestFirst, (id, isRunning) => {
      if (!isRunning && this.#bytes > limit * LOW_WATER && !this.jobs.isNeeded(id)) this.#evict(id);
    });
    await this.#each(oldestFirst, (id, isRunning) => isRunning && !this.jobs.isNeeded(id) && this.#trim(id, limit));
    if (this.#bytes <= maxOutputTotalBytes) this.#needed = [];
  }

  #freeUnread(id: string, isRunning: boolean): void {
    if (!isRunning && isUnreplayable(this.directory, id) && this.jobs.mayBeRead?.(id) === true) return;
    this.#unreplayable.delete(id);
    if (!isRunning) freeUnreplayable(this.directory, id);
    this.#changed.add(id);
  }

  async #list(): Promise<void> {
    const begun = performance.now();
    if (begun < this.#listAgainAt) return;
    const changedAt = statSync(this.directory, { throwIfNoEntry: false })?.mtimeMs;
    if (changedAt === undefined) return this.open();
    const now = Date.now();
    if (changedAt < this.#listedAt - COARSE_MS && now >= this.#listedAt) return;
    for (const name of await readdir(this.directory)) {
      const id = name.replace(REMOVED, '').replace(REDIRECTS, '');
      if (!this.#entries.has(id) && isJobId(id)) this.#changed.add(id);
    }
    this.#listedAt = now;
    this.#listAgainAt = begun + (performance.now() - begun) * LISTING_PAUSE;
  }

  /** Calls `work` for each job id, and yields to the event loop every `SLICE_MS`, so that no request waits long. */
  async #each(ids: readonly string[], work: (id: string, isRunning: boolean) => unknown): Promise<void> {
    let running: ReadonlySet<string> | undefined;
    for (const id of ids) {
      if (performance.now() > this.#sliceEnd) {
        await nextRound();
        this.#sliceEnd = performance.now() + SLICE_MS;
        running = undefined;
      }
      if (this.#isClosed) return;
      running ??= new Set(this.jobs.running().values());
      try {
        work(id, running.has(id));
      } catch (error) {
        this.#warn(error);
      }
    }
  }

  #measure(id: string): void {
    const folder = join(this.directory, id);
    const entry = { bytes: 0, writtenAt: 0 };
    for (const name of existsSync(folder) ? ['.', ...readdirSync(folder)] : []) {
      const { size = 0, mtimeMs = 0 } = statSync(join(folder, name), { throwIfNoEntry: false }) ?? {};
      entry.bytes += Math.ceil(size / BLOCK_BYTES) * BLOCK_BYTES;
      entry.writtenAt = Math.max(entry.writtenAt, mtimeMs);
    }
    this.#bytes += entry.bytes - (this.#entries.get(id)?.bytes ?? 0);
    this.#entries.set(id, entry);
  }

  #forget(id: string): void {
    for (const name of [id, id + REMOVED, id + REDIRECTS])
      rmSync(join(this.directory, name), { recursive: true, force: true });
    this.#bytes -= this.#entries.get(id)?.bytes ?? 0;
    this.#entries.delete(id);
  }

  #evict(id: string): void {
    rmSync(join(this.directory, id), { recursive: true, force: true });
    this.#measure(id);
    writeFileSync(join(this.directory, id + REMOVED), '', { mode: 0o600 });
  }

  /**
   * Removes output files of a running job until all stored output fits `limit`. The job's first and last files stay.
   */
  #trim(id: string, limit: number): void {
    const folder = join(this.directory, id);
    const pieces = piecesIn(folder).filter(({ gap }) => gap === undefined);
    let excess = this.#bytes - limit;
    for (const piece of pieces.slice(1, -1)) {
      if (excess <= 0) break;
      excess -= statSync(pathOf(folder, piece), { throwIfNoEntry: false })?.size ?? 0;
      removePiece(folder, piece, pieces.at(-1)?.run ?? 0);
    }
    this.#measure(id);
  }

  #warn(error: unknown): void {
    const { code = '', message } = error as NodeJS.ErrnoException;
    if (code !== this.#lastProblem) this.log.warn({ event: 'output.upkeep_failed', reason: message });
    this.#lastProblem = code;
  }
}
