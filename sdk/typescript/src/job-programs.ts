/**
 * The programs that one job starts with `run`. They outlive a success. After any other end they get a grace period, are
 * then terminated, and no more can start. The rejections that this causes must not end the executor.
 */
import { basename } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { CommandResult } from './command.js';
import { hasCause } from './core/error-causes.js';
import { TaskError } from './errors.js';

/**
 * One in so many refused calls takes a moment. A loop that retries every error would block the event loop. That call
 * also fires the signal of an attempt that has a successor, so that a loop which watches the signal ends.
 */
const REFUSALS_PER_PAUSE = 100;
const REFUSAL_PAUSE_MS = 10;

/** What a call of `run` rejects with when its job has ended first. */
class JobEnded extends TaskError {}

/** The calls of `run` of one job. */
export class JobPrograms {
  /** The handler's own. A failure fires it only to end or refuse a program, so other work, such as a `fetch`, goes on. */
  readonly #controller: AbortController;
  /** Each running program, by a promise that resolves when it is gone. */
  readonly #running = new Map<Promise<void>, { readonly name: string; readonly keepDaemons: boolean }>();
  readonly #warn: (message: string) => void;
  #phase: 'open' | 'ending' | 'closed' = 'open';
  readonly #hasSuccessor: () => boolean;
  #refusals = 0;

  /** @param hasSuccessor whether this executor has begun a later attempt of the job */
  constructor(controller: AbortController, warn: (message: string) => void, hasSuccessor: () => boolean) {
    this.#hasSuccessor = hasSuccessor;
    this.#controller = controller;
    this.#warn = warn;
  }

  /** Calls `start` with the signal that ends the program. */
  run(
    program: string,
    keepDaemons: boolean,
    start: (signal: AbortSignal) => Promise<CommandResult>,
  ): Promise<CommandResult> {
    const name = basename(program);
    const signal = this.#phase === 'closed' ? this.#refuse(name) : this.#controller.signal;
    if (signal.aborted && ++this.#refusals % REFUSALS_PER_PAUSE === 0) {
      const refusal = sleep(REFUSAL_PAUSE_MS, signal, { ref: false }).then(start);
      refusal.catch(() => undefined);
      return refusal;
    }
    const result = start(signal);
    // Our own handler would hide a forgotten `await` from Node, so the caller gets another promise.
    const returned = result.then();
    const gone: Promise<void> = result.then(
      () => void this.#running.delete(gone),
      (error: Error) => {
        this.#running.delete(gone);
        if (this.#phase !== 'open' || signal.aborted) returned.catch(() => undefined);
        if (this.#phase === 'ending' && !signal.aborted) this.#warn(`after the handler had ended, ${error.message}`);
      },
    );
    this.#running.set(gone, { name, keepDaemons });
    return returned;
  }

  /** The handler has succeeded. Waits up to `waitMs` for the programs without `keepDaemons`, and ends none. */
  async leave(waitMs: number): Promise<void> {
    this.#phase = 'ending';
    if (waitMs <= 0) return;
    const awaited = () => [...this.#running].filter(([, { keepDaemons }]) => !keepDaemons);
    let timer: NodeJS.Timeout | undefined;
    const late = new Promise<'late'>((resolve) => {
      timer = setTimeout(resolve, waitMs, 'late');
    });
    while (awaited().length > 0) {
      if ((await Promise.race([late, ...awaited().map(([gone]) => gone)])) === 'late') break;
    }
    clearTimeout(timer);
    if (!this.#controller.signal.aborted) for (const [, { name }] of awaited()) this.#warn(`${name} outlives its job`);
  }

  /** The job has failed or was stopped. Resolves when all programs are gone. */
  async end(graceMs: number): Promise<void> {
    this.#phase = 'ending';
    const timer = setTimeout(() => {
      const names = [...this.#running.values()].map(({ name }) => name).join(', ');
      this.#cutOff(`killed ${names}, still running ${graceMs / 1_000} s after the handler had ended`);
    }, graceMs);
    while (this.#running.size > 0) await Promise.all(this.#running.keys());
    clearTimeout(timer);
    this.close();
  }

  /** No program starts from now on. */
  close(): void {
    this.#phase = 'closed';
  }

  /** @returns a signal that has fired. The handler's own may remove files that a later attempt has written. */
  #refuse(name: string): AbortSignal {
    const { signal } = this.#controller;
    const warning = `${name} was not started, because its handler had ended`;
    if (signal.aborted || !this.#hasSuccessor() || this.#refusals + 1 >= REFUSALS_PER_PAUSE) {
      this.#cutOff(warning);
      return signal;
    }
    if (this.#refusals === 0) this.#warn(warning);
    return AbortSignal.abort(jobEnded());
  }

  #cutOff(warning: string): void {
    if (this.#controller.signal.aborted) return;
    this.#warn(warning);
    this.#controller.abort(jobEnded());
  }
}

/** Makes the error, and lets the process survive if nobody catches it. */
function jobEnded(): JobEnded {
  process.off('unhandledRejection', ignoreJobEnded).on('unhandledRejection', ignoreJobEnded);
  return new JobEnded('cancelled', 'the job has ended; await each run() in its handler');
}

/** A promise such as `run(…).then(…)` is out of our reach. Any other rejection goes back to Node's own handling. */
function ignoreJobEnded(reason: unknown): void {
  if (hasCause(reason, JobEnded) || process.listenerCount('unhandledRejection') > 1) return;
  process.off('unhandledRejection', ignoreJobEnded);
  void Promise.reject(reason);
}
