/**
 * Copies the output of a command step to this process's streams, byte for byte.
 *
 * The calling script may use standard output as a value, so it must get the whole output of one run, or an error.
 * Standard output is therefore copied live only for a job with one attempt, and otherwise after the job's end. If a
 * live run is interrupted, the rest is taken from the job's last run, provided that its output begins with the bytes
 * already printed. Standard error is only a log, so it is copied from all runs.
 */
import { createHash } from 'node:crypto';
import { setImmediate as nextRound } from 'node:timers/promises';
import { gapText } from '@reelhost/daemon/output/gap-text';
import { type OutputStream, outputDirOf } from '@reelhost/daemon/output/pieces';
import { writeReadPosition } from '@reelhost/daemon/output/read-position';
import { type OutputPart, OutputReader, readOutput } from '@reelhost/daemon/output/reader';
import { freeUnreplayable, isUnreplayable } from '@reelhost/daemon/output/unreplayable';
import type { BrokerClient, JobHandle, JobOutcome } from '@reelhost/sdk';
import { requireStateDir } from '../client/connect/connection.js';
import { reportUndelivered, type Step, startAfresh } from '../client/steps/step-request.js';
import { fieldsOf, numberOf, textOf } from '../core/json-fields.js';
import { CommandError, ExitCode } from '../exit-codes.js';
import { printNotice } from '../terminal/terminal.js';

const USE_A_FILE = 'let it write large output to a file';
const LINE_FEED = 10;
/**
 * How many bytes of a run are read before the read position is first stored. The executor checks that position before
 * it removes a piece of output to free disk space, and it removes no piece smaller than this.
 */
const NOTED_FROM_BYTES = 65_536;
/**
 * The size assumed for a gap (a missing stretch of the output files) whose size is unknown. It puts the stored read
 * position beyond any output, so that the executor that writes the output does not wait for this reader.
 */
const UNKNOWN_GAP_BYTES = 2 ** 48;

/** What a job's outcome says about its standard output. */
interface Stdout {
  readonly bytes: number;
  /** The standard output itself, if the outcome holds all of it. */
  readonly whole: Buffer | undefined;
  readonly hasStderr: boolean;
  /** Why the output files are incomplete, if the executor has given a reason. */
  readonly loss: string | undefined;
}

export class StepOutput {
  readonly #folder: string;
  /** The number of the run whose standard output is copied as it is read, or `all` for every run. */
  #passed: number | 'all' | undefined;
  #run = 0;
  /** The bytes read from both streams in the current run. Gaps count too; see `UNKNOWN_GAP_BYTES`. */
  #readBytes = 0;
  #printedBytes = 0;
  readonly #printed = createHash('sha256');
  /** Whether another run has begun after some standard output was printed. */
  #isMixed = false;
  #isInLine = false;
  /** Whether a gap has stopped the copying of standard output. */
  #isCutOff = false;

  constructor(
    private readonly client: BrokerClient,
    private readonly step: Step,
    private readonly handle: JobHandle,
    private readonly isRecorded: boolean,
  ) {
    this.#folder = outputDirOf(requireStateDir(client));
    // If the job has one attempt, copy standard output as it is read, except when a success is replayed. A replayed
    // failure is copied from the output files like its original run, because its outcome may hold no output.
    const hasValue = isRecorded && handle.job?.state === 'completed';
    if (!hasValue && handle.job?.maxAttempts === 1) this.#passed = 'all';
    // Replace the listener that exits on a write error, so that this command still waits for the step after a reader
    // such as `head` has closed the pipe. `#write` handles the errors instead.
    process.stdout.removeAllListeners('error').on('error', () => undefined);
  }

  /**
   * Copies the output, and resolves after the job's end.
   * @throws CommandError if the job has succeeded or is replayed, but its output cannot be delivered
   */
  async copy(): Promise<void> {
    if (this.handle.job?.state === 'completed') await this.#prepareReplay();
    const reader = new OutputReader(this.#folder, this.handle.jobId);
    for await (const part of reader.follow(this.handle.outcome)) await this.#show(part);
    try {
      await this.#finish(await this.handle.outcome);
    } finally {
      this.#free();
    }
  }

  /**
   * Removes the job's output if it cannot be replayed. Nobody else reads it, and the script's next step may need the
   * disk space.
   */
  #free(): void {
    try {
      freeUnreplayable(this.#folder, this.handle.jobId);
    } catch {
      // Ignore the error, because the broker removes this output when the script has ended.
    }
  }

  async #finish(outcome: JobOutcome): Promise<void> {
    const stdout = stdoutOf(outcome);
    const isFailureReplayed = this.isRecorded && outcome.state !== 'completed';
    if (stdout === undefined) {
      if (isFailureReplayed && this.#isCutOff) throw await this.#failureNotWhole();
      // Report the step as undelivered after `disk_full`, so that the script cannot ignore it. That error is the
      // executor's own: a program that meets a full disk fails with an exit code instead.
      if (outcome.state !== 'completed' && outcome.error.type === 'disk_full')
        await reportUndelivered(this.client, this.step, this.handle.jobId);
      return;
    }
    if (this.#run === 0 && stdout.hasStderr) this.#note(`the standard error of step "${this.step.name}" is not kept`);
    const delivery = await this.#printRest(stdout);
    if (isFailureReplayed && delivery !== 'whole') throw await this.#failureNotWhole();
    if (outcome.state !== 'completed') {
      if (delivery !== 'lost' || stdout.loss === undefined) return;
      this.#note(`a part of the output of step "${this.step.name}" is lost: ${stdout.loss}`);
      return await reportUndelivered(this.client, this.step, this.handle.jobId);
    }
    if (delivery === 'differs')
      throw await this.#undelivered(
        'ran again with other output after a part was passed on; for its last output, retry the script',
      );
    if (delivery === 'lost') throw await this.#notWhole(stdout);
    const { loss, whole, bytes } = stdout;
    if (this.step.parent === undefined || loss === undefined || whole !== undefined) return;
    if (this.#wholeRun(bytes) === undefined)
      this.#note(`step "${this.step.name}" cannot be replayed, as its output is not kept: ${loss}; ${USE_A_FILE}`);
  }

  /** Ends an unfinished line of output, so that the next message begins on a line of its own. */
  endLine(): void {
    if (this.#isInLine) process.stderr.write('\n');
    this.#isInLine = false;
  }

  /**
   * Chooses whether a replay prints standard output from the output files or from the job's outcome. The files are
   * preferred, because they keep the order of the two streams.
   */
  async #prepareReplay(): Promise<void> {
    const stdout = stdoutOf(await this.handle.outcome);
    this.#passed = this.#wholeRun(stdout?.bytes);
    if (this.#passed === undefined && stdout?.whole === undefined) throw await this.#notWhole(stdout);
  }

  async #show(part: OutputPart): Promise<void> {
    if (part.kind === 'run') this.#readBytes = 0;
    else this.#readBytes += part.kind === 'bytes' ? part.bytes.length : (part.bytes ?? UNKNOWN_GAP_BYTES);
    // Record how far the output has been read before printing this part, because printing may block for a long time.
    // The part is already in memory, so the writer of the output may remove it from the disk.
    if (this.#readBytes >= NOTED_FROM_BYTES)
      writeReadPosition(this.#folder, this.handle.jobId, this.#run, this.#readBytes);
    await this.#pass(part);
  }

  async #pass(part: OutputPart): Promise<void> {
    if (part.kind === 'run') {
      this.#run = part.run;
      this.#isMixed ||= this.#printedBytes > 0;
    } else if (part.kind === 'gap') {
      this.#note(gapText(part, this.step.parent !== undefined));
      if (this.#passed !== 'all' || (this.isRecorded && this.#isInStderrOnly(part))) return;
      this.#passed = undefined;
      this.#isCutOff = true;
    } else if (part.stream === 'stderr' || (!this.#isMixed && [this.#run, 'all'].includes(this.#passed ?? ''))) {
      await this.#write(part.stream, part.bytes);
    }
  }

  /**
   * Whether a gap in an ended job's output affects only standard error. A loss of standard output would show as a gap
   * without a size, or would have marked the job as unreplayable.
   */
  #isInStderrOnly({ bytes }: { readonly bytes?: number }): boolean {
    return bytes !== undefined && !isUnreplayable(this.#folder, this.handle.jobId);
  }

  /** Prints the remaining standard output, if the last run's output is kept whole and begins with what was printed. */
  async #printRest({ bytes, whole }: Stdout): Promise<'whole' | 'differs' | 'lost'> {
    if (this.#printedBytes > bytes) return 'differs';
    if (whole === undefined) {
      if (!this.#isMixed && this.#printedBytes === bytes) return 'whole';
      if (this.#wholeRun(bytes) === undefined) return 'lost';
    }
    const head = createHash('sha256');
    let unchecked = this.#printedBytes;
    for (const chunk of whole === undefined ? this.#keptStdout() : [whole]) {
      const repeated = chunk.subarray(0, unchecked);
      unchecked -= repeated.length;
      if (repeated.length > 0) {
        head.update(repeated);
        if (unchecked === 0 && !head.digest().equals(this.#printed.copy().digest())) return 'differs';
      }
      await this.#write('stdout', chunk.subarray(repeated.length));
    }
    return unchecked === 0 && this.#printedBytes === bytes ? 'whole' : 'lost';
  }

  *#keptStdout(): Generator<Buffer> {
    for (const part of readOutput(this.#folder, this.handle.jobId))
      if (part.kind === 'bytes' && part.stream === 'stdout') yield part.bytes;
  }

  /** Returns the last run's number if its files hold `bytes` of standard output, even if standard error has a gap. */
  #wholeRun(bytes: number | undefined): number | undefined {
    let run: number | undefined;
    let kept = 0;
    for (const part of readOutput(this.#folder, this.handle.jobId)) {
      if (part.kind === 'run') run = part.run;
      if (part.kind === 'bytes' && part.stream === 'stdout') kept += part.bytes.length;
    }
    return kept === bytes ? run : undefined;
  }

  async #write(stream: OutputStream, bytes: Buffer): Promise<void> {
    if (bytes.length === 0) return;
    if (stream === 'stdout') {
      this.#printedBytes += bytes.length;
      this.#printed.update(bytes);
    }
    if (stream === 'stderr' || process.stdout.isTTY) this.#isInLine = bytes.at(-1) !== LINE_FEED;
    const error = await new Promise<NodeJS.ErrnoException | null | undefined>((resolve) => {
      process[stream].write(bytes, resolve);
    });
    if (error && stream === 'stdout' && error.code !== 'EPIPE')
      throw await this.#undelivered(`cannot write to standard output: ${error.message}`);
    // Yield to the event loop, because writes to a file are synchronous and would starve the broker's connection.
    await nextRound();
  }

  #note(text: string): void {
    this.endLine();
    printNotice(`reelhost: ${text}`);
  }

  async #notWhole(stdout: Stdout | undefined): Promise<CommandError> {
    const why = stdout?.loss === undefined ? '' : `: ${stdout.loss}`;
    const more =
      this.step.parent === undefined
        ? 'outside a job, only max_output_bytes are kept'
        : await startAfresh(this.client, this.step.parent);
    return await this.#undelivered(`has succeeded, but its output is no longer whole${why}; ${USE_A_FILE}; ${more}`);
  }

  /**
   * Builds the error for a replayed failure whose output is incomplete. That output matters, because a program such as
   * `diff` exits with 1 although the script needs what it prints.
   */
  #failureNotWhole(): Promise<CommandError> {
    return this.#undelivered('has failed before, and its output is no longer whole; a retry runs it again');
  }

  async #undelivered(what: string): Promise<CommandError> {
    await reportUndelivered(this.client, this.step, this.handle.jobId);
    this.endLine();
    return new CommandError(ExitCode.unexpected, `step "${this.step.name}" ${what}`);
  }
}

/** Reads what the outcome says about standard output. Returns undefined if the command did not end by itself. */
function stdoutOf(outcome: JobOutcome): Stdout | undefined {
  const fields = fieldsOf(outcome.state === 'completed' ? outcome.result : outcome.error.details);
  const text = fields['stdout'];
  if (typeof text !== 'string') return undefined;
  const isWhole = fields['stdoutTruncated'] !== true && fields['stdoutNotUtf8'] !== true;
  return {
    bytes: numberOf(fields['stdoutBytes']) ?? Buffer.byteLength(text),
    whole: isWhole ? Buffer.from(text) : undefined,
    hasStderr: Boolean(textOf(fields['stderr'])),
    loss: textOf(fields['outputNotKept']) ?? undefined,
  };
}
