/** Takes a program's output in bounded memory, for the job's log and outcome. */
import { type JsonObject, redactLine, type TaskContext } from '@reelhost/sdk';
import { alignEnd, alignStart, HeadBuffer, TailBuffer } from '@reelhost/session-ops/core/output-tail';
import { StderrLog } from './stderr-log.js';

/** Kept of each stream in a failure. Both fit into the 16 KiB of `details` even if JSON escapes every byte. */
const FAILURE_TAIL_BYTES = 1_280;

export class Capture {
  readonly #stdout: HeadBuffer;
  readonly #stdoutTail = new TailBuffer(FAILURE_TAIL_BYTES);
  readonly #stderrTail = new TailBuffer(FAILURE_TAIL_BYTES);
  readonly #log: StderrLog;

  constructor(maxStdoutBytes: number, job: TaskContext) {
    this.#stdout = new HeadBuffer(maxStdoutBytes);
    this.#log = new StderrLog(job.log.info);
  }

  /** The last line of standard error that is not blank. */
  get latestLine(): string {
    return this.#log.latest;
  }

  stdout(chunk: Buffer): void {
    this.#stdout.feed(chunk);
    this.#stdoutTail.feed(chunk);
  }

  stderr(chunk: Buffer): void {
    this.#stderrTail.feed(chunk);
    this.#log.feed(chunk);
  }

  end(): void {
    this.#log.end();
  }

  /** The fields of a result. */
  result(): JsonObject {
    const { stderr } = this.tails();
    const head = this.#stdout.bytes();
    if (!this.#stdout.truncated) return { stdout: decode(head), stderr };
    return { stdout: decode(alignEnd(head)), stdoutTruncated: true, stderr };
  }

  /** The fields of a failure. */
  tails(): { readonly stdout: string; readonly stderr: string } {
    return {
      stdout: decode(alignStart(this.#stdoutTail.bytes())),
      stderr: redactLine(decode(alignStart(this.#stderrTail.bytes()))),
    };
  }
}

function decode(bytes: Uint8Array): string {
  return Buffer.from(bytes).toString();
}
