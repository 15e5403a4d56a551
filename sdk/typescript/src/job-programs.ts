/**
 * Tracks the programs that one job starts with `run`. They may outlive a job that succeeds. If the job ends in any
 * other way, they get a grace period and are then terminated, and no more can start. Their `run` calls then reject,
 * which must not crash the executor.
 */
import { basename } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { CommandResult } from './command.js';
import { hasCause } from './core/error-causes.js';
import { TaskError } from './errors.js';

/**
 * One in this many refused calls of `run` is delayed, because a handler that retries every error in a loop would
 * otherwise block the event loop. If a later attempt of the job has begun, the delayed call also fires the old
 * handler's abort signal, so that a loop which checks the signal ends.
 */
const REFUSALS_PER_PAUSE = 100;
const REFUSAL_PAUSE_MS = 10;

/** What a call of `run` rejects with when its job has ended first. */
class JobEnded extends TaskError {}

/** Tracks the programs that one job's handler has started with `context.run`. */
export class JobPrograms {
  /**
   * The controller of the handler's abort signal. After the handler has failed, the signal fires only when a program
   * must be ended or refused, so that other work, such as a `fetch`, can go on.
   */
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

  /**
   * Starts a program by calling `start` with an abort signal that ends it, and tracks the program until it is gone.
   * After `close`, that signal has already fired, so the program does not start.
   */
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
    // Return a separate promise to the caller. The rejection handler below marks `result` as handled, so Node would not
    // report its rejection if the caller forgot to await it.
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

  /**
   * Waits up to `waitMs` for the programs without `keepDaemons`, and ends none of them. Call it once the handler has
   * succeeded.
   */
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

  /** Ends the programs after `graceMs`, once the job has failed or was stopped. Resolves when all of them are gone. */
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

  /**
   * Refuses to start a program, and returns an abort signal that has fired. Normally it fires and returns the handler's
   * own signal. If a later attempt of the job has begun, the first refusals (see `REFUSALS_PER_PAUSE`) return a
   * separate signal, because the handler's could trigger a cleanup that removes the later attempt's files.
   */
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

/** Creates the error for a job that has ended, and keeps it from crashing the process if nobody catches it. */
function jobEnded(): JobEnded {
  process.off('unhandledRejection', ignoreJobEnded).on('unhandledRejection', ignoreJobEnded);
  return new JobEnded('cancelled', 'the job has ended; await each run() in its handler');
}

/**
 * Ignores the unhandled rejections that `JobEnded` causes, because the SDK cannot attach a handler to a derived promise
 * such as `run(…).then(…)`. Any other rejection goes back to Node's own handling.
 */
function ignoreJobEnded(reason: unknown): void {
  if (hasCause(reason, JobEnded) || process.listenerCount('unhandledRejection') > 1) return;
  process.off('unhandledRejection', ignoreJobEnded);
  void Promise.reject(reason);
}
