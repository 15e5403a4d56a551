/**
 * Keeps job outcomes until they are printed: up to `MEMORY_BYTES` in memory, and the rest in an unlinked temporary
 * file. Fetching them again later is not an option, because the broker may have removed the jobs or stopped by then.
 */
import { randomUUID } from 'node:crypto';
import { closeSync, openSync, readSync, unlinkSync, writeSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { BrokerClient, JobHandle, JobOutcome } from '@reelhost/sdk';

const MEMORY_BYTES = 8 * 1_048_576;
const RELEASE = Symbol('release');

type SpooledOutcome = JobOutcome & { readonly [RELEASE]?: () => void };

interface StoredText {
  read(): string;
  release(): void;
}

/** Frees the result or error of a spooled outcome, which nobody may read afterwards. Other outcomes stay as they are. */
export function releaseOutcome(outcome: SpooledOutcome): void {
  outcome[RELEASE]?.();
}

export class OutcomeSpool {
  #memoryBytes = 0;
  #file: { readonly fd: number; bytes: number; texts: number } | undefined;

  constructor(private readonly client: Pick<BrokerClient, 'cancel' | 'attach'>) {}

  /** Returns a handle whose outcome is in the spool. Drop the original handle, which keeps its outcome in memory. */
  hold(handle: JobHandle): JobHandle {
    const { jobId, job, conflict } = handle;
    const reports = handle.progress();
    const outcome = handle.outcome.then((whole) => this.#spooled(whole));
    // Avoid an unhandled rejection, because the caller need not await a handle's outcome.
    outcome.catch(() => undefined);
    return {
      jobId,
      job,
      conflict,
      outcome,
      progress: () => reports,
      output: (options) => this.client.attach(jobId).output(options),
      cancel: (options) => this.client.cancel(jobId, options),
    };
  }

  #spooled(outcome: JobOutcome): SpooledOutcome {
    const { state } = outcome;
    const bytes = Buffer.from(state === 'completed' ? outcome.resultJson : JSON.stringify(outcome.error));
    const fits = this.#memoryBytes + bytes.length <= MEMORY_BYTES;
    const { read, release } = (fits ? undefined : this.#toFile(bytes)) ?? this.#toMemory(bytes);
    if (state !== 'completed')
      return {
        state,
        [RELEASE]: release,
        get error() {
          return JSON.parse(read());
        },
      };
    return {
      state,
      [RELEASE]: release,
      get resultJson() {
        return read();
      },
      get result() {
        return JSON.parse(read());
      },
    };
  }

  #toMemory(bytes: Buffer): StoredText {
    let kept: Buffer | undefined = bytes;
    this.#memoryBytes += bytes.length;
    return {
      read: () => (kept as Buffer).toString(),
      release: () => {
        this.#memoryBytes -= kept?.length ?? 0;
        kept = undefined;
      },
    };
  }

  /** Returns undefined if the file cannot be written, so that a full disk costs memory but loses no result. */
  #toFile(bytes: Buffer): StoredText | undefined {
    const { length } = bytes;
    try {
      this.#file ??= { fd: openNameless(), bytes: 0, texts: 0 };
      if (writeSync(this.#file.fd, bytes, 0, length, this.#file.bytes) < length) return undefined;
    } catch {
      return undefined;
    }
    const file = this.#file;
    const position = file.bytes;
    file.bytes += length;
    file.texts += 1;
    return {
      read: () => {
        const text = Buffer.allocUnsafe(length);
        if (readSync(file.fd, text, 0, length, position) < length)
          throw new Error('a temporary file has lost a result');
        return text.toString();
      },
      release: () => {
        if (--file.texts > 0) return;
        closeSync(file.fd);
        this.#file = undefined;
      },
    };
  }
}

function openNameless(): number {
  const path = join(tmpdir(), `reelhost-${randomUUID()}`);
  const fd = openSync(path, 'wx+', 0o600);
  unlinkSync(path);
  return fd;
}
