/**
 * Captures a program's output in bounded memory, for `reelhost follow` and for the job's log and outcome. It writes the
 * job's saved output to disk itself, because that is much faster than sending it through the broker, and works while
 * the broker is disconnected.
 */
import { isUtf8 } from 'node:buffer';
import { isCommandTask } from '@reelhost/daemon/commands/command-order';
import { stateDirOf } from '@reelhost/daemon/host/state-dir';
import { type OutputStream, outputDirOf } from '@reelhost/daemon/output/pieces';
import { OutputWriter } from '@reelhost/daemon/output/writer';
import { type JobLog, type JsonObject, redactLine, type TaskContext } from '@reelhost/sdk';
import { alignEnd, alignStart, HeadBuffer, TailBuffer } from '@reelhost/session-ops/core/output-tail';
import { StderrLog } from './stderr-log.js';

/**
 * How much of each stream a failure keeps. Both streams fit into the 16 KiB of the error's `details` even if JSON
 * escapes every byte.
 */
const FAILURE_TAIL_BYTES = 1_280;
const LINE_FEED = 10;

export interface CapturedJob extends TaskContext {
  /**
   * Whether to stop reading the program's output for now. That is the case if the disk is full and more output would
   * evict bytes that the step's reader has not passed on yet.
   */
  readonly mustWait?: () => boolean;
}

export class Capture {
  /** The job, with a wrapped log that also copies warnings and errors into the job's output. */
  readonly job: CapturedJob;
  readonly #stdout: HeadBuffer;
  readonly #stdoutTail = new TailBuffer(FAILURE_TAIL_BYTES);
  readonly #stderrTail = new TailBuffer(FAILURE_TAIL_BYTES);
  readonly #log: StderrLog;
  /** Finds the latest line of merged output. It logs nothing, because standard output is never logged. */
  readonly #merged = new StderrLog(() => undefined);
  readonly #warn: JobLog['warn'];
  readonly #files: OutputWriter | undefined;
  #stdoutBytes = 0;

  constructor(maxStdoutBytes: number, job: TaskContext) {
    this.#stdout = new HeadBuffer(maxStdoutBytes);
    this.#log = new StderrLog(job.log.info);
    this.#warn = job.log.warn;
    const { maxOutputBytes, hostReserveBytes } = job.terms;
    const stateDir = stateDirOf(job.terms);
    // Apply the size limit for a step's value only to a queued command, whose standard output is the value that the
    // step's script receives. For a named task, the script receives the job's result instead.
    const maxValueBytes = isCommandTask(job.task) ? job.stepRules?.max_output_bytes : undefined;
    if (stateDir !== undefined && maxOutputBytes !== undefined)
      this.#files = new OutputWriter(outputDirOf(stateDir), job, { maxOutputBytes, maxValueBytes, hostReserveBytes });
    const copied = (level: keyof JobLog) => (message: string) => {
      job.log[level](message);
      const isInLine = (this.#stderrTail.bytes().at(-1) ?? LINE_FEED) !== LINE_FEED;
      this.#files?.write('stderr', Buffer.from(`${isInLine ? '\n' : ''}reelhost: ${redactLine(message)}\n`));
    };
    const log = { info: job.log.info, warn: copied('warn'), error: copied('error') };
    const mustWait = (): boolean => this.#files?.mustWait() === true;
    this.job = Object.create(job, { log: { value: log }, mustWait: { value: mustWait } });
  }

  /** The last line of standard error, or of merged output, that is not blank. */
  get latestLine(): string {
    return this.#log.latest || this.#merged.latest;
  }

  stdout(chunk: Buffer): void {
    this.#keep('stdout', chunk);
    this.#stdoutBytes += chunk.length;
    this.#stdout.feed(chunk);
    this.#stdoutTail.feed(chunk);
  }

  stderr(chunk: Buffer): void {
    this.#keep('stderr', chunk);
    this.#stderrTail.feed(chunk);
    this.#log.feed(chunk);
  }

  /** Receives both streams from one pipe. They count as standard output. */
  merged(chunk: Buffer): void {
    this.stdout(chunk);
    this.#merged.feed(chunk);
  }

  end(): void {
    this.#log.end();
  }

  /**
   * Flushes a step's standard output to disk, unless its outcome holds all of it. A failed step is flushed too, because
   * its failure may be replayed.
   */
  async flush(hasFailed = false): Promise<void> {
    const kept = hasFailed ? this.#stdoutTail : this.#stdout;
    if (kept.truncated || !isUtf8(kept.bytes())) await this.#files?.flushValue();
  }

  /**
   * Returns the fields of a job's result that describe its output. If `stdout` is truncated or not UTF-8, they include
   * `stdoutBytes`, so that a dependent job can check that the saved output is complete.
   */
  result(): JsonObject {
    const { truncated } = this.#stdout;
    const head = truncated ? alignEnd(this.#stdout.bytes()) : this.#stdout.bytes();
    return {
      ...this.#fields(head, truncated),
      ...((truncated || !isUtf8(head)) && { stdoutBytes: this.#stdoutBytes }),
    };
  }

  /** Returns the output fields of a failure, which hold the end of each stream. */
  tails(): JsonObject {
    const stdoutBytes = this.#stdoutBytes;
    return {
      ...this.#fields(tailOf(this.#stdoutTail), this.#stdoutTail.truncated),
      ...(stdoutBytes > 0 && { stdoutBytes }),
    };
  }

  #fields(stdout: Uint8Array, isCut: boolean): JsonObject {
    const problem = this.#files?.problem;
    return {
      stdout: decode(stdout),
      ...(isCut && { stdoutTruncated: true }),
      ...(!isUtf8(stdout) && { stdoutNotUtf8: true }),
      stderr: redactLine(decode(tailOf(this.#stderrTail))),
      ...(problem !== undefined && { outputNotKept: problem }),
    };
  }

  #keep(stream: OutputStream, chunk: Buffer): void {
    const wasWhole = this.#files?.problem === undefined;
    this.#files?.write(stream, chunk);
    if (wasWhole && this.#files?.problem !== undefined) this.#warn(`output is not kept: ${this.#files.problem}`);
  }
}

function tailOf(tail: TailBuffer): Uint8Array {
  return tail.truncated ? alignStart(tail.bytes()) : tail.bytes();
}

function decode(bytes: Uint8Array): string {
  return Buffer.from(bytes).toString();
}
