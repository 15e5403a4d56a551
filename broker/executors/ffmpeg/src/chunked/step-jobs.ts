/**
 * Runs the parts of a chunked encode (`step` in the code) as ordinary local jobs, so each is validated and sandboxed,
 * and its output appears only when complete. A part's id derives from its command, so a restarted coordinator finds the
 * parts that kept running. So does a later job that has taken over the work folder of a failed job.
 *
 * A part's arguments name the coordinator's job and its attempt number, which a retry increases and an interruption
 * does not. The broker refuses to enqueue a known id with different arguments, so that refusal shows that the part
 * belongs to an earlier job or attempt.
 */
import { createHash } from 'node:crypto';
import { appendFileSync, rmSync, statSync } from 'node:fs';
import { setTimeout as wait } from 'node:timers/promises';
import {
  jobFile,
  LOCAL_RUN_TASK,
  type LocalRunOrder,
  listParts,
  writeLocalOrder,
} from '@reelhost/daemon/encodes/local-run';
import { outputDirOf } from '@reelhost/daemon/output/pieces';
import { EARLIER_LINES, readOutput } from '@reelhost/daemon/output/reader';
import type { LocalJobView } from '@reelhost/engine/internal';
import { isInterruptedStep } from '@reelhost/protocol/internal';
import {
  BrokerClient,
  BrokerError,
  type JobHandle,
  type JobOutcome,
  type JsonObject,
  type OutcomeError,
  type ProgressReport,
  partsQueue,
  TaskError,
} from '@reelhost/sdk';
import { isExcusedStep } from '../local/disk-failures.js';
import type { LocalJob } from '../local/own-command.js';
import type { Reporter } from './reporter.js';

export interface StepEnd {
  readonly exitCode: number;
  /** The part's whole log, despite the field's name. */
  readonly stderrTail: string;
}

/**
 * Matches the error codes that point to a fault of the host and not of the command. `not_local` is among them, because
 * a part that reelhost 0.3.0 enqueued may have lost its order file in a power cut.
 */
const HOST_FAULT = /^(?:executor_lost|memory_limit|not_local|output_lost|\w+_unavailable)$/;
/** The exit codes after SIGKILL and SIGTERM in a sandbox, and ffmpeg's own exit code after a signal. */
export const SIGNALLED = [137, 143, 255];
/** Matches a log line about a full disk, after which ffmpeg 5 can still exit with 0. */
const FULL = /: (?:No space left on device|Dis[ck] quota exceeded)$/m;
const OUTPUT_LOST = { type: 'output_lost', message: 'a temporary file was removed', retryable: true, details: {} };
const MAX_JOBS_PER_STEP = 3;
const BROKER_BUSY = ['request_timeout', 'unknown_outcome', 'unavailable', 'capacity'];
const RETRY_MS = 1_000;
const CANCEL_WITHIN_MS = 5_000;

export function digest(value: unknown): string {
  return createHash('sha256').update(JSON.stringify(value)).digest('hex').slice(0, 32);
}

/** The parts of one job. */
export class StepJobs {
  #client: Promise<BrokerClient> | undefined;

  constructor(
    private readonly job: LocalJob,
    private readonly reporter: Reporter,
    private readonly onQueued: () => void,
  ) {}

  /**
   * Runs one part, whose output is the last word of its argv.
   * @throws TaskError for any failure other than ffmpeg's own
   */
  async run(
    order: LocalRunOrder,
    signal: AbortSignal,
    onProgress?: (report: ProgressReport) => void,
  ): Promise<StepEnd> {
    const { stateDir, services } = this.job;
    const key = [order.step?.mark, order.argv, services.programs.version];
    for (let serial = 0, faults = 0; ; serial += 1) {
      const id = digest([key, serial]);
      const step = order.step && { ...order.step, isLastTry: faults + 1 === MAX_JOBS_PER_STEP };
      const handle = await this.#enqueue(id, { ...order, step }, signal);
      const outcome = await this.#follow(handle, signal, onProgress);
      if (handle.job !== undefined) throwIfCrashing(outcome);
      const { stderrTail, isWhole } = logOf(stateDir, id, outcome);
      const isOld = handle.job?.completedAt !== null;
      // Repeat an earlier part whose log is no longer whole, because the missing lines may have reported damage.
      if (isOld && !isWhole) continue;
      if (outcome.state === 'completed' && isIntact(outcome.result)) {
        if (!FULL.test(stderrTail)) return { exitCode: 0, stderrTail };
        rmSync(order.argv.at(-1) ?? '', { force: true });
        if (!isOld) throw new TaskError('disk_full', "no space is left on the output's disk");
      }
      if (isOld) continue;
      const { type, message, details, retryable } = outcome.state === 'completed' ? OUTPUT_LOST : outcome.error;
      if (type === 'argv_not_allowed') return { exitCode: 1, stderrTail: `[error] ${message}` };
      if (isExcusedStep(this.job.order, details)) return { exitCode: 1, stderrTail };
      // Do not retry here, because an immediate retry would meet the same outage or bad sector.
      if (type === 'disk_unavailable') throw new TaskError(type, message, { retryable });
      const exitCode = Number((details as JsonObject | undefined)?.['exitCode']);
      if (HOST_FAULT.test(type) || SIGNALLED.includes(exitCode)) {
        faults += 1;
        const cause = type === 'memory_limit' && { details: (details ?? {}) as JsonObject };
        if (faults >= MAX_JOBS_PER_STEP) throw new TaskError(type, message, { retryable: true, ...cause });
      } else if (type === 'ffmpeg_failed') return { exitCode, stderrTail };
      else throw new TaskError(type, message, { retryable });
    }
  }

  /** Yields the coordinator's own progress reports as the broker sends them back. */
  async *ownReports(): AsyncIterable<ProgressReport> {
    const handle = (await this.#broker()).attach(this.job.context.jobId);
    handle.outcome.catch(() => undefined);
    yield* handle.progress();
  }

  async viewOf(id: string): Promise<LocalJobView> {
    return (await (await this.#broker()).inspect('job', { id })).data as LocalJobView;
  }

  async hasEnded(id: string): Promise<boolean> {
    try {
      return (await (await this.#broker()).status(id)).completedAt !== null;
    } catch (error) {
      if (error instanceof BrokerError && ['job_expired', 'not_found'].includes(error.code)) return true;
      throw error;
    }
  }

  /**
   * Asks the broker whether the job was cancelled. Returns `cancelled` if a user cancelled it, `interrupted` if it is a
   * step that was stopped with its parent's attempt, and otherwise undefined. The abort signal is no proof of a
   * cancellation, because it also fires when the broker replaces an execution that was disconnected too long.
   */
  async cancellation(): Promise<'cancelled' | 'interrupted' | undefined> {
    const client = await this.#broker();
    if (!client.isConnected) return undefined;
    const { data } = await client.inspect('job', { id: this.job.context.jobId });
    const { state, error } = data as { state: string; error: OutcomeError | null };
    if (state !== 'cancelled') return undefined;
    return isInterruptedStep(error) ? 'interrupted' : 'cancelled';
  }

  /** Returns when the coordinator's own job was submitted, in Unix milliseconds. */
  async submittedAt(): Promise<number> {
    const { data } = await (await this.#broker()).inspect('job', { id: this.job.context.jobId });
    return (data as { readonly created_at: number }).created_at;
  }

  /** Cancels the parts of this and earlier runs. */
  async cancelAll(): Promise<void> {
    for (const id of listParts(this.job.stateDir, this.job.context.jobId).reverse()) {
      const client = await this.#broker();
      // Ignore errors, because the broker refuses to cancel a part that has ended.
      if (client.isConnected) await client.cancel(id, { waitMs: CANCEL_WITHIN_MS }).catch(() => undefined);
    }
  }

  async close(): Promise<void> {
    await (await this.#client?.catch(() => undefined))?.close();
  }

  #broker(): Promise<BrokerClient> {
    const { services, context } = this.job;
    const options = {
      socketPath: services.brokerSocket,
      runtimeId: `chunks-${context.jobId}`,
      onEvent: () => undefined,
    };
    this.#client ??= BrokerClient.connect({ ...options, connectTimeoutMs: 60_000 }).catch((error: unknown) => {
      this.#client = undefined;
      throw error;
    });
    return this.#client;
  }

  /** Enqueues a part. The handle has no `job` if the part belongs to an earlier job or attempt. */
  async #enqueue(id: string, order: LocalRunOrder, signal: AbortSignal): Promise<JobHandle> {
    const { stateDir, context } = this.job;
    const client = await this.#broker();
    signal.throwIfAborted();
    appendFileSync(jobFile(stateDir, context.jobId, 'steps'), `${id}\n`, { mode: 0o600 });
    writeLocalOrder(stateDir, id, order);
    const args = { title: `a step of job ${context.jobId.slice(0, 8)}`, attempt: context.attempt ?? 1 };
    for (;;) {
      try {
        return await client.enqueue({
          ...order.terms,
          id,
          task: LOCAL_RUN_TASK,
          queue: partsQueue(context.jobId),
          args,
        });
      } catch (cause) {
        if (!(cause instanceof BrokerError)) throw cause;
        const isOfEarlierJob = cause.code === 'invalid_enqueue' && (await client.status(id).then(Boolean, () => false));
        if (isOfEarlierJob) return client.attach(id);
        if (!BROKER_BUSY.includes(cause.code)) throw new TaskError(cause.code, cause.message, { cause });
        await wait(RETRY_MS, undefined, { signal });
      }
    }
  }

  async #follow(
    handle: JobHandle,
    signal: AbortSignal,
    onProgress?: (report: ProgressReport) => void,
  ): Promise<JobOutcome> {
    const { steps } = this.reporter;
    steps.set(handle.jobId, { stage: 'queued' });
    this.onQueued();
    void (async () => {
      for await (const report of handle.progress()) {
        if (steps.has(handle.jobId)) steps.set(handle.jobId, report);
        onProgress?.(report);
      }
    })().catch(() => undefined);
    let abort = (): void => undefined;
    try {
      return await new Promise<JobOutcome>((resolve, reject) => {
        handle.outcome.then(resolve, reject);
        abort = () => reject(signal.reason);
        signal.addEventListener('abort', abort);
        signal.throwIfAborted();
      });
    } finally {
      signal.removeEventListener('abort', abort);
      steps.delete(handle.jobId);
    }
  }
}

/**
 * Fails the job if a part has crashed its executor too often. Such a crash also ends the coordinator, so only a
 * restarted coordinator sees this outcome.
 */
function throwIfCrashing(outcome: JobOutcome): void {
  if (outcome.state === 'completed' || outcome.error.type !== 'interrupted_too_often') return;
  const message = 'the host or its executor crashed too often during one part, perhaps because memory ran out';
  throw new TaskError(outcome.error.type, message, { final: true });
}

/** Reads a part's log. If the job's output is lost or has a gap, the end of the log comes from its outcome. */
function logOf(stateDir: string, id: string, outcome: JobOutcome): { stderrTail: string; isWhole: boolean } {
  const parts = [...readOutput(outputDirOf(stateDir), id)];
  const lines = parts.flatMap((part) => (part.kind === 'bytes' && part.stream === 'stderr' ? [part.bytes] : []));
  const stored = Buffer.concat(lines).toString();
  if (stored !== '' && !parts.some(({ kind }) => kind === 'gap')) return { stderrTail: stored, isWhole: true };
  const fields = (outcome.state === 'completed' ? outcome.result : outcome.error.details) as JsonObject | undefined;
  const tail = String(fields?.['stderrTail'] ?? '');
  const isWhole = !tail.startsWith(EARLIER_LINES);
  return { stderrTail: isWhole ? tail : `${stored}\n${tail}`, isWhole };
}

function isIntact(result: unknown): boolean {
  const { outputs } = result as { outputs: { path: string; bytes: number }[] };
  return outputs.every(({ path, bytes }) => statSync(path, { throwIfNoEntry: false })?.size === bytes);
}
