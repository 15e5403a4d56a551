/**
 * Manages a local job that leaves its encoding to other jobs, on this host (host-runner.ts) or on the fleet
 * (fleet-run.ts). modes.ts tracks whether the job holds a slot, waits or works itself. The job's folder of chunks
 * survives every failure that a retry could fix.
 */
import { readdirSync, statSync } from 'node:fs';
import { dirname } from 'node:path';
import type { StreamingFfprobe } from '@reelhost/chunked';
import { chunkParentOf } from '@reelhost/daemon/encodes/chunk-notes';
import { chunkFolderOf, openChunkFolder, removeChunks } from '@reelhost/daemon/encodes/kept-chunks';
import { type LocalRunOrder, markOf } from '@reelhost/daemon/encodes/local-run';
import { isDiskError, pathExists } from '@reelhost/daemon/fs/disk-errors';
import { fullDiskCode } from '@reelhost/protocol/internal';
import { BrokerError, type JsonObject, TaskError } from '@reelhost/sdk';
import { asDiskFailure } from '../local/disk-failures.js';
import { JobDisks } from '../local/job-disks.js';
import { realPath } from '../local/local-names.js';
import { MemoryWait } from '../local/memory-wait.js';
import { explainedByOutFolder, requireOutFolder } from '../local/out-folder.js';
import type { LocalJob, PreparedCommand } from '../local/own-command.js';
import { Modes } from './modes.js';
import { Reporter } from './reporter.js';
import { sandboxedProbe } from './sandboxed-probe.js';
import { StepJobs } from './step-jobs.js';

/** Matches the error codes that make a failed job's finished chunks useless for a retry. */
const FINAL = /^(?:output_mismatch|input_(?!missing)\w+)$/;
const CHUNK = /(?:^|\/)chunk-[\w-]{1,64}\.\w{3}$/;
/** Matches the name that fleet-outputs.ts gives to a downloaded output. */
const OUTPUT = /^output-\d+-[0-9a-f]{16}(?:\.[^.]*)?$/;
const KILLED = ['memory_limit', 'killed'];
const MAX_TRIES = 3;
const STARTS_OVER = 'the encode was killed, most likely because memory ran out, so it had to start over';

/** A coordinator's folder of chunks. `orderOf` builds the order for a part that writes there. */
export interface Workplace {
  readonly folder: string;
  orderOf(argv: readonly string[]): LocalRunOrder;
}

export class Coordinator {
  readonly reporter: Reporter;
  readonly steps: StepJobs;
  readonly modes: Modes;
  readonly disks: JobDisks;
  /** The notices for the job's result. */
  readonly notices: JsonObject[] = [];
  readonly memoryWait: MemoryWait;
  #isOpen = false;

  constructor(readonly job: LocalJob) {
    this.reporter = new Reporter(job.context, () => this.steps.ownReports());
    this.steps = new StepJobs(job, this.reporter, () => this.modes.delegate());
    this.disks = new JobDisks(job.context.signal);
    this.memoryWait = new MemoryWait(job);
    this.modes = new Modes(this.reporter, this.disks, () => this.memoryWait.delegate());
  }

  /** Runs the whole job and cleans up after it, whether or not the job has chunks. */
  async around(work: () => Promise<JsonObject>): Promise<JsonObject> {
    const { order, context } = this.job;
    try {
      const result = await this.memoryWait.around(
        () => this.#despiteKills(work),
        () => this.#startOver(),
      );
      await this.discard();
      return result;
    } catch (cause) {
      const error = asDiskFailure(cause, order);
      throw await this.#cleanUp(error).catch(async (later: unknown) => {
        if (!isDiskError(later)) return later;
        // The cleanup met a disk error, so leave the chunks where they are.
        if (!context.signal.aborted) await this.steps.cancelAll();
        return error;
      });
    } finally {
      this.reporter.end();
      await this.steps.close();
    }
  }

  open({ verdict, renamed, run }: PreparedCommand): Workplace {
    const { order, stateDir, context } = this.job;
    const { preset, variables } = order;
    const input = realPath(renamed.names, verdict.inputs[0] ?? '');
    const step = { of: context.jobId, input, mark: markAt(input) };
    const plain = {
      ...order,
      preset: undefined,
      gateway: undefined,
      chunkSec: undefined,
      allowDamaged: undefined,
      step,
    };
    requireOutFolder(order);
    this.#isOpen = true;
    return {
      folder: openChunkFolder(stateDir, context.jobId, dirname(run.sessionDir), order),
      orderOf: (words) => ({ ...plain, argv: words, variables: preset === undefined ? variables : undefined }),
    };
  }

  probeFor({ run }: PreparedCommand, checkInput: () => void): StreamingFfprobe {
    const { cwd } = this.job.order;
    const ffprobe = sandboxedProbe(cwd, run, checkInput);
    return (argv, onStdout) =>
      this.modes.whileBusy(() => this.disks.wait([cwd]).then(() => ffprobe(argv, onStdout)), run.signal);
  }

  /** Adds text to the job's standard error. */
  log(text: string): void {
    this.job.output?.write('stderr', Buffer.from(text));
  }

  /** Adds the notice that says why the job is not split into chunks. */
  inOnePiece(why: string): void {
    this.#note('one_piece', `encoding in one piece: ${why}`);
  }

  withNotices(report: JsonObject): JsonObject {
    return { ...report, notices: [...this.notices, ...((report['notices'] ?? []) as JsonObject[])] };
  }

  /** Cancels all parts, and removes the chunks. */
  async discard(): Promise<void> {
    await this.steps.cancelAll();
    await removeChunks(this.job.stateDir, this.job.context.jobId);
    this.#isOpen = false;
  }

  /**
   * Repeats `work` if an ffprobe or ffmpeg process that the coordinator runs itself was killed, such as one that cuts a
   * chunk from the input. Parts that run as jobs have their own retries.
   */
  async #despiteKills(work: () => Promise<JsonObject>): Promise<JsonObject> {
    for (let tries = 1; ; tries += 1) {
      try {
        return await work();
      } catch (error) {
        const isKilled = error instanceof TaskError && KILLED.includes(error.code) && !error.retryable;
        if (!isKilled || !this.#isOpen || tries >= MAX_TRIES) throw error;
        this.notices.length = 0;
      }
    }
  }

  #startOver(): void {
    this.notices.length = 0;
    // Add no restart notice to a part of a chunked encode, because its log is parsed as ffmpeg's output.
    if (this.job.order.step === undefined) this.#note('started_over', STARTS_OVER);
  }

  #note(code: string, message: string): void {
    this.notices.push({ code, message });
    this.log(`note: ${message}\n`);
  }

  /**
   * Cancels the parts if the job has failed or was cancelled; otherwise they keep running until it resumes. Removes the
   * chunks after a user's cancellation, or after a failure that leaves nothing for a retry.
   * @returns the error to throw, which may be `error` with advice added
   */
  async #cleanUp(error: unknown): Promise<unknown> {
    const { order, stateDir, context } = this.job;
    const parent = chunkParentOf(stateDir, context.jobId);
    if (parent !== undefined && !(await this.disks.canCleanUp(parent))) {
      // Leave the chunks where they are, because the job was stopped while their disk hangs.
      if (await this.steps.cancellation().catch(() => undefined)) await this.steps.cancelAll();
      return error;
    }
    const folder = chunkFolderOf(stateDir, context.jobId, pathExists);
    if (folder === undefined) return context.signal.aborted ? error : explainedByOutFolder(error, order);
    // Ask the broker whether the job was cancelled, because a part's cancellation may arrive before the job's own.
    const cancellation = await this.steps.cancellation().catch(() => undefined);
    if (cancellation === 'cancelled') await this.discard();
    else if (cancellation === 'interrupted') await this.steps.cancelAll();
    else if (!context.signal.aborted) return await this.#afterFailure(asTaskError(error, folder), folder);
    return error;
  }

  async #afterFailure(error: unknown, folder: string): Promise<unknown> {
    await this.steps.cancelAll();
    const names = readdirSync(folder, { recursive: true }).map(String);
    const hasChunks = names.some((name) => CHUNK.test(name));
    const hasWork = hasChunks || names.some((name) => OUTPUT.test(name));
    if (!hasWork || (error instanceof TaskError && !error.retryable && FINAL.test(error.code))) {
      await this.discard();
      return error;
    }
    if (!(error instanceof TaskError)) return error;
    const id = this.job.context.jobId.slice(0, 8);
    const advice = `finished ${hasChunks ? 'chunks' : 'outputs'} are kept: "reelhost retry ${id}" resumes, "reelhost cancel ${id}" removes them`;
    const { code, message, retryable, final, details } = error;
    return new TaskError(code, `${message}; ${advice}`, {
      retryable,
      final,
      ...(details && { details }),
      cause: error,
    });
  }
}

/**
 * Fails a part whose folder of chunks is gone, or whose input is missing or has changed. The part checks this itself,
 * because it may start before its coordinator has restarted, or after the coordinator has ended.
 * @throws TaskError
 */
export function refuseStaleStep({ order: { step }, stateDir }: LocalJob): void {
  if (step === undefined) return;
  if (chunkFolderOf(stateDir, step.of, pathExists) === undefined)
    throw new TaskError('output_folder', 'the folder of the chunks was removed during the encode');
  if (!pathExists(step.input)) throw new TaskError('input_missing', `there is no file ${step.input}`);
  if (markAt(step.input) !== step.mark)
    throw new TaskError('input_changed', `${step.input} changed during the encode; run it again`);
}

function markAt(path: string): string {
  return markOf(statSync(path, { bigint: true }));
}

function asTaskError(cause: unknown, folder: string): unknown {
  const { code, message, path, errno } = cause as NodeJS.ErrnoException;
  // The broker has refused a part, which says nothing about the output's disk.
  if (code === 'disk_full' && (cause as Error).cause instanceof BrokerError)
    return new TaskError(code, message, { details: { reason: 'state_dir' }, cause });
  if (fullDiskCode(cause) !== undefined || code === 'disk_full') {
    // Keep the message if it comes from our own check of free space, because only that message states the sizes.
    const text =
      code === 'ENOSPC' && errno === undefined
        ? message
        : `too little space is left on the disk of ${dirname(path ?? folder)}`;
    return new TaskError(
      'disk_full',
      `${text.replace(/\/\.reelhost-\w+-chunks/g, '')} (--chunk off needs half the space)`,
      { cause },
    );
  }
  if (code === 'ENOENT') return new TaskError('input_missing', `there is no file ${path}`, { cause });
  return code === 'input_changed' ? new TaskError(code, message, { cause }) : cause;
}
