/**
 * Copies a job's output, byte for byte, to this process's standard output and standard error while the job runs.
 * reelhost's own notices go to standard error. The follower reads more output only after its last write has finished,
 * so output does not pile up in memory if the receiving program is slow. The job does not wait for the follower.
 */

import { fstatSync } from 'node:fs';
import { setImmediate as nextRound } from 'node:timers/promises';
import { gapText, removalText } from '@reelhost/daemon/output/gap-text';
import { type OutputStream, outputDirOf, outputRemovedAt } from '@reelhost/daemon/output/pieces';
import { EARLIER_LINES, LineTail, type OutputPart, OutputReader } from '@reelhost/daemon/output/reader';
import type { ReportedFacts } from '@reelhost/protocol/internal';
import type { JobOutcome } from '@reelhost/sdk';
import { shortId } from '../client/jobs/job-ids.js';
import { fieldsOf, textOf } from '../core/json-fields.js';
import { ExitCode } from '../exit-codes.js';
import { readJobLog } from '../logs/job-log.js';
import { ProgressLine } from '../terminal/progress-line.js';
import { canRedraw, printNotice } from '../terminal/terminal.js';

const LINE_FEED = 10;
/** How long pending writes may delay the exit of this process if their reader has stopped reading. */
const LAST_WRITE_MS = 500;

export interface OutputJob {
  readonly id: string;
  /**
   * The earliest attempt whose output is wanted. The output begins with the job's latest run, or with its next run if
   * the latest belongs to an earlier attempt. If `attempt` is undefined, the output begins with the job's first run.
   */
  readonly attempt?: number | undefined;
  /** A removal of output before this time (Unix ms) is not reported as a gap. */
  readonly since?: number | undefined;
  /** If set, the output begins with this many of the last lines. */
  readonly lines?: number | undefined;
}

/**
 * A progress line that is shown only on a terminal, and only until the output begins. After that it reports only that
 * the job is suspended or continues.
 */
class EarlyLine extends ProgressLine {
  #isOver = !canRedraw(process.stderr);
  #isSuspended = false;

  constructor(
    name: string,
    hint: string,
    private readonly notify: (text: string) => void,
  ) {
    super(name, hint);
  }

  end(): void {
    this.clear();
    this.#isOver = true;
  }

  override show(percent: number | undefined, detail: string | undefined, stage?: string, fields?: ReportedFacts): void {
    const wasSuspended = this.#isSuspended;
    this.#isSuspended = stage === 'paused';
    if (!this.#isOver) super.show(percent, detail, stage, fields);
    else if (wasSuspended !== this.#isSuspended)
      this.notify(wasSuspended ? 'the job continues' : `the job is suspended: ${detail}`);
  }

  override note(sentence: string, kind: string): void {
    if (!this.#isOver) super.note(sentence, kind);
  }

  override clear(): void {
    if (!this.#isOver) super.clear();
  }
}

export class OutputFollower {
  readonly line: EarlyLine;
  readonly #reader: OutputReader;
  readonly #copied: Promise<void>;
  #end = (): void => undefined;
  #attempt: number | undefined;
  #isStopped = false;
  #isInLine = false;
  #hasGap = false;

  /** @param hint the text at the end of the progress line */
  constructor(
    readonly stateDir: string,
    private readonly job: OutputJob,
    hint: string,
  ) {
    this.line = new EarlyLine(shortId(job), hint, (text) => this.#note(text));
    this.#reader = new OutputReader(outputDirOf(stateDir), job.id, job.attempt);
    if (job.lines !== undefined) this.#reader.skipToLastLines(job.lines);
    this.#copied = this.#copy();
    // Avoid an unhandled rejection. `finish` throws the error.
    this.#copied.catch(() => undefined);
  }

  /** Whether a part of the output could not be shown. */
  get hasGap(): boolean {
    return this.#hasGap;
  }

  /** Shows the remaining output. Call this after the job has ended. */
  async finish(outcome: JobOutcome): Promise<void> {
    this.#end();
    await this.#copied;
    this.line.end();
    const { id, since = 0 } = this.job;
    if ((outputRemovedAt(outputDirOf(this.stateDir), id) ?? -1) >= since) this.#gap(removalText(shortId(this.job)));
    else if (this.#attempt === undefined) await this.#showRemains(outcome);
    if (outcome.state !== 'completed') this.#endLine();
  }

  stop(): void {
    this.#isStopped = true;
    this.#end();
    if (process.stdout.writableLength + process.stderr.writableLength > 0)
      setTimeout(() => process.exit(), LAST_WRITE_MS).unref();
  }

  async #copy(): Promise<void> {
    const ended = new Promise<void>((resolve) => {
      this.#end = resolve;
    });
    if (this.#reader.skipsRuns)
      this.#note(`earlier attempts are left out; see: reelhost follow ${shortId(this.job)} --all`);
    for await (const part of this.#reader.follow(ended)) {
      if (this.#isStopped) return;
      await this.#show(part);
    }
  }

  async #show(part: OutputPart): Promise<void> {
    if (part.kind === 'bytes') return this.#write(part.stream, part.bytes);
    if (part.kind === 'gap') return this.#gap(gapText(part));
    if (this.#attempt !== undefined)
      this.#note(`attempt ${part.attempt} starts${part.attempt === this.#attempt ? ' again' : ''}`);
    this.#attempt = part.attempt;
  }

  /**
   * Shows the output that the outcome or the host's log has kept. This is for jobs without output files, such as those
   * of an earlier release or of another user's executor.
   */
  async #showRemains(outcome: JobOutcome): Promise<void> {
    const fields = fieldsOf(outcome.state === 'completed' ? outcome.result : outcome.error.details);
    const hasProgram = fields['exitCode'] !== undefined || fields['stderrTail'] !== undefined;
    const lines = hasProgram || this.#reader.skipsRuns ? [] : await readJobLog(this.stateDir, this.job.id);
    const [stdout, stderr] = hasProgram
      ? [textOf(fields['stdout']), textOf(fields['stderrTail']) ?? textOf(fields['stderr'])]
      : ['', lines.map(({ msg }) => `${msg}\n`).join('')];
    this.#hasGap ||= fields['stdoutTruncated'] === true || fields['stdoutNotUtf8'] === true;
    this.#hasGap ||= stderr?.startsWith(EARLIER_LINES) === true;
    if (!stdout && !stderr) return;
    const why = textOf(fields['outputNotKept']);
    this.#note(
      `the whole output is not kept${why ? ` (${why})` : ''}; this is from the ${hasProgram ? 'result' : 'log'}`,
    );
    const tail = (text: string): Buffer => {
      const bytes = Buffer.from(text);
      return bytes.subarray(this.job.lines === undefined ? 0 : new LineTail(this.job.lines).startIn(bytes));
    };
    if (stdout) await this.#write('stdout', tail(stdout));
    if (stderr) await this.#write('stderr', tail(stderr));
  }

  async #write(stream: OutputStream, bytes: Buffer): Promise<void> {
    this.line.end();
    if (stream === 'stderr' || process.stdout.isTTY) this.#isInLine = bytes.at(-1) !== LINE_FEED;
    const error = await new Promise((resolve) => process[stream].write(bytes, resolve));
    // Exit if a write to standard error fails and both streams share a pipe, as in `2>&1 | head`, because the reader
    // has gone. A failed write to standard output is handled by the error listener in terminal/standard-output.ts.
    if (error && stream === 'stderr' && fstatSync(1).ino === fstatSync(2).ino) process.exit(ExitCode.done);
    // Yield to the event loop, because writes to a file are synchronous and would starve signals and timers.
    await nextRound();
  }

  #gap(text: string): void {
    this.#hasGap = true;
    this.#note(text);
  }

  #note(text: string): void {
    this.line.clear();
    this.#endLine();
    printNotice(`reelhost: ${text}`);
  }

  #endLine(): void {
    if (this.#isInLine) process.stderr.write('\n');
    this.#isInLine = false;
  }
}
