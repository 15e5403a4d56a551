/**
 * Runs the ops of one session in sequence, as the protocol requires, on whichever runner has the session.
 *
 * If the runner is lost, the session starts over on another one. It orders a new job with a new idempotency key,
 * `restore` recreates the lost state, and the interrupted op runs again. The caller only sees a delay.
 *
 * A program that is restarted with the same `executionId` and repeats its calls gets the results that the runner has
 * kept. At the first op that differs from the earlier run's (core/restart.ts), it moves to a new session, as if the
 * runner were lost. A program that continues instead of repeating its calls keeps the earlier session's files.
 */
import { randomUUID } from 'node:crypto';
import { setImmediate } from 'node:timers/promises';
import { faultOf } from '@reelhost/reelbolt-protocol/faults';
import type { Outcome, Restoration } from '../core/restart-state.js';
import { Cancelled, EngineError, GatewayAway, MediaRejected, OpFailed, ProgramFailed } from '../errors.js';
import type { Moved } from '../files/transfer.js';
import { type Json, sleep, throwIfCancelled } from '../gateway/gateway-api.js';
import { type Failure, isCancelledByCaller, JobLost, type OpenJob, operatorCancel, readJob } from '../gateway/job.js';
import { hashOf } from '../restart/hash.js';
import { Diverged, type OpLog } from '../restart/op-log.js';
import type { SessionContext } from './context.js';
import { needOf, opFailureOf } from './needs.js';
import { type OpRequest, PROGRESS_MS, RETRY_MS, requestOp } from './op-request.js';
import { Placement } from './placement.js';

/** One op to run. `args` is called for each try, so that each try gets newly signed URLs. */
export interface Step {
  readonly op: string;
  /** A name for people to read, such as `encode the trailer`. */
  readonly label: string;
  readonly args: (jobId: string) => Json | Promise<Json>;
  /**
   * With `op`, this path identifies the call when a restarted program's first call is compared with the earlier run's.
   * A `stage` has no path here, because its path often depends on the input's name.
   */
  readonly path?: string;
  readonly timeoutSec?: number | undefined;
  /** Runs each time the op has succeeded, before the next one. */
  readonly done?: () => Promise<void>;
  /** Runs after the first success only, before the next op. It records what `restore` needs. */
  readonly record?: (result: Json) => unknown;
  /**
   * Returns what determines the op's effect, if `args` does not, for example because a signed URL changes with each
   * try.
   */
  readonly identity?: (args: Json) => unknown;
  /** The step that is run instead of this one when the program's calls are replayed in a new session. */
  readonly replay?: Step;
  /** Keeps the op out of the log of ops, because the program did not ask for it and a restart need not repeat it. */
  readonly isUnlogged?: boolean;
}

const READ_ONLY_OPS = new Set(['publish', 'stat', 'read', 'list', 'ffprobe', 'readFile', 'listFiles']);
const END_WITHIN_MS = 30_000;
/** How long failed work tries to end its job. */
export const CANCEL_WITHIN_MS = 10_000;

/** Thrown when the work has left its runner, so that `perform` runs the op again on the next one. */
class Relocated extends Error {}

/** The base class of sessions, which runs ops in sequence and recovers from the loss of a runner. */
export abstract class Session {
  readonly #context: SessionContext;
  protected readonly placement: Placement;
  protected readonly log: OpLog;
  /** How many of the program's steps may have changed the session's files. */
  protected changeCount = 0;
  #restoredJob: OpenJob | undefined;
  #lastReturn: Promise<unknown> = Promise.resolve();
  #lastOp: string | undefined;
  #hasFailed = false;
  #last: Promise<unknown> = Promise.resolve();

  constructor(context: SessionContext, log: OpLog) {
    this.#context = context;
    this.placement = new Placement(context, log);
    this.log = log;
  }

  /** Restores a new, empty session to the state of the lost one. */
  protected abstract restore(attempt: (step: Step) => Promise<Json>, how: Restoration): Promise<void>;

  /** Runs an op after all earlier ones. @throws EngineError */
  protected run(step: Step | Promise<Step>): Promise<Json> {
    const prepared = Promise.resolve(step);
    // Prevent an unhandled rejection. A failed upload is reported when its op's turn comes.
    prepared.catch(() => undefined);
    return this.inCallOrder(this.inTurn(async () => this.perform(await prepared)));
  }

  /** Runs `work` after all earlier ops. Later ops wait until it has finished. */
  protected inTurn<T>(work: () => Promise<T>): Promise<T> {
    const result = this.#last.then(work);
    this.#last = result.catch(() => undefined);
    return result;
  }

  /**
   * In resumable work, delays the result of `call` until all earlier calls have returned. A program's concurrent
   * branches then send their ops in the same order in every run, however long each transfer takes.
   */
  protected inCallOrder<T>(call: Promise<T>): Promise<T> {
    if (!this.log.isResumable) return call;
    // `setImmediate` lets the previous caller make its next call before this call returns.
    this.#lastReturn = Promise.allSettled([this.#lastReturn, call]).then(() => setImmediate());
    return this.#lastReturn.then(() => call);
  }

  /** Closes the session cleanly. Its files on the runner are removed. */
  async close(): Promise<void> {
    await this.#last;
    // Work that has caught this error from all its calls has done nothing, and must not succeed.
    this.log.throwIfAmbiguous();
    const { open } = this.placement;
    // Cancel the session if it has ops that this run has not reached, because `close` would wait for an op that only
    // the earlier run sent.
    if (open === undefined || this.log.isAhead) return await this.cancel(END_WITHIN_MS);
    const { api, signal } = this.#context;
    // A run that starts while the session closes must not resume it.
    await this.log.markClosing().catch(() => undefined);
    try {
      await this.#attempt({ op: 'close', label: 'close', args: () => ({}), timeoutSec: 60, isUnlogged: true }).then(
        (outcome) => resultOf('close', outcome),
      );
      // Wait for the job's end, because only then may the same execution open another session.
      const job = await readJob(api, open.jobId, { until: Date.now() + END_WITHIN_MS, signal }, END_WITHIN_MS / 1_000);
      if (isCancelledByCaller(job)) throw operatorCancel();
      this.placement.forget();
    } catch (error) {
      // Ignore a failed `close` op and just cancel the job, because the work's results have already been delivered.
      if (!(error instanceof JobLost || error instanceof OpFailed || error instanceof GatewayAway)) throw error;
      await this.cancel(0);
    }
  }

  /**
   * Cancels the gateway job, with any op that is running. If the gateway stays unavailable for `withinMs`, this gives
   * up, and the gateway later ends the job as abandoned or idle.
   */
  async cancel(withinMs: number): Promise<void> {
    this.placement.leaveLine();
    await this.placement.end({ until: Date.now() + withinMs });
  }

  /**
   * Like `cancel`, but the session accepts no further op, and the gateway records `error` as the job's failure.
   * `Engine` calls it when the work throws.
   */
  async fail(error: unknown, withinMs: number): Promise<void> {
    this.#hasFailed = true;
    this.placement.leaveLine();
    await this.placement.end({ until: Date.now() + withinMs }, this.#failureOf(error));
  }

  #failureOf(error: unknown): Failure | undefined {
    if (error instanceof Cancelled || this.#context.signal?.aborted === true) return undefined;
    const failure = { class: 'input', message: error instanceof Error ? error.message : String(error) } as const;
    if (error instanceof ProgramFailed)
      return { ...failure, code: `exit_${error.exitCode}`, message: error.reason, op: this.#lastOp };
    if (error instanceof MediaRejected) return { ...failure, code: error.reason };
    if (!(error instanceof OpFailed))
      return { ...failure, code: error instanceof EngineError ? error.code : 'client_error' };
    const { op, reason: code, detail: message } = error;
    return { class: faultOf({ code }) === 'input' ? 'input' : 'runner', code, message, op };
  }

  /** Returns the callbacks that report one of this host's transfers as events. */
  protected moving(label: string, stage: 'upload' | 'download'): Moved {
    const { onEvent, warn } = this.#context;
    let reportedAt = Date.now();
    let isRestartNews = true;
    const report = (percent: number): void => {
      reportedAt = Date.now();
      onEvent?.({ type: 'progress', label, stage, percent, detail: undefined });
    };
    const moved: Moved = (done, total) => {
      if (Date.now() < reportedAt + PROGRESS_MS) return;
      isRestartNews = true;
      report((100 * done) / total);
    };
    const restarted = (why: string): void => {
      // Warn only once until there is progress, because during an outage every try fails.
      if (isRestartNews) onEvent?.({ type: 'warning', why: `${label}: the upload begins again: ${why}` });
      isRestartNews = false;
      report(0);
    };
    const stalled = (why: string): void => {
      onEvent?.({ type: 'warning', why: `${label}: ${why}` });
      warn(why);
    };
    return Object.assign(moved, { stalled, restarted });
  }

  /** Runs an op now. Call it only inside `inTurn`. */
  protected async perform(step: Step): Promise<Json> {
    const { onEvent, signal } = this.#context;
    const { op, label } = step;
    let result: Json | undefined;
    let problem: string | undefined;
    this.log.called(op, step.path);
    onEvent?.({ type: 'started', op, label });
    try {
      for (;;) {
        throwIfCancelled(signal);
        this.log.throwIfAmbiguous();
        // After the work has failed, a concurrent step must not order a new job, because nobody would end that job.
        if (this.#hasFailed) throw new Cancelled('the work has ended');
        try {
          await this.#prepare();
          const outcome = await this.#attempt(step);
          if (step.isUnlogged !== true) this.log.finished(outcome);
          if (step.isUnlogged !== true && !isReadOnly(step)) this.changeCount += 1;
          result = resultOf(op, outcome);
          await step.record?.(result);
          return result;
        } catch (error) {
          // The failed work has cancelled the job itself, which a concurrent step must not blame on the operator.
          if (error instanceof Cancelled && error.byOperator && this.#hasFailed) continue;
          if (error instanceof JobLost) await this.placement.lose(error.message, error);
          else if (error instanceof Diverged)
            await this.placement.startOver(`the earlier run had other input or another call at "${label}"`);
          else if (!(error instanceof Relocated)) throw error;
        }
      }
    } catch (error) {
      problem = (error as Error).message;
      throw error;
    } finally {
      onEvent?.({ type: 'ended', op, label, result, problem });
    }
  }

  async #prepare(): Promise<void> {
    try {
      if (this.placement.open === undefined) await this.placement.begin();
      if (this.#hasFailed) throw new Cancelled('the work has ended');
      this.log.opened();
      const { restoration } = this.log;
      if (this.#restoredJob === this.placement.open || restoration === undefined) return;
      await this.restore(async (step) => resultOf(step.op, await this.#attempt(step)), restoration);
      this.#restoredJob = this.placement.open;
      await this.log.markRestored();
    } catch (error) {
      if (error instanceof JobLost || error instanceof Relocated || error instanceof Diverged) throw error;
      // End the job, so that the next op does not run in a session that is only partly restored.
      await this.placement.end(
        { until: error instanceof GatewayAway ? 0 : Date.now() + CANCEL_WITHIN_MS },
        this.#failureOf(error),
      );
      throw error;
    }
  }

  /** Runs an op in the open session, and retries after a transient error. @throws JobLost, Relocated, Diverged */
  async #attempt(step: Step): Promise<Outcome> {
    const { op, label, timeoutSec = this.#context.order.timeoutSec, isUnlogged = false } = step;
    this.#lastOp = op;
    for (let tries = 1; ; tries += 1) {
      const { open } = this.placement;
      if (open === undefined) throw new Cancelled('the work has ended');
      const args = await step.args(open.jobId);
      const digest = hashOf([op, (await step.identity?.(args)) ?? args]);
      const next = isUnlogged ? randomUUID() : await this.log.next(digest);
      if (typeof next !== 'string') return next;
      const answer = await this.#request(open, { opId: next, op, args, timeoutSec, label });
      const need = needOf(op, args, answer);
      if (need !== undefined && (await this.placement.moveFor(need, op))) throw new Relocated();
      if (await this.#mayRetry(step, answer, tries)) continue;
      if (answer['ok'] === true) await step.done?.();
      return { jobId: open.jobId, digest, answer };
    }
  }

  /**
   * Sends an op and waits for its answer. If the op is an offered task that cannot start on its runner, the work moves
   * as soon as another runner is free.
   * @throws Relocated
   */
  async #request(open: OpenJob, request: OpRequest): Promise<Json> {
    const { retryOptions } = this.placement;
    if (request.op !== this.#context.task?.op) return await requestOp(this.#context, open, request, retryOptions);
    const leaving = new AbortController();
    const signal = AbortSignal.any([leaving.signal, ...(retryOptions.signal ? [retryOptions.signal] : [])]);
    let move: (() => Promise<void>) | undefined;
    try {
      return await requestOp(this.#context, open, request, { ...retryOptions, signal }, async (why) => {
        move ??= await this.placement.findIdle(why);
        if (move !== undefined) leaving.abort();
      });
    } catch (error) {
      if (move === undefined || retryOptions.signal?.aborted === true) throw error;
      await move();
      throw new Relocated();
    }
  }

  /**
   * Handles an op's failure, if it has one, and returns whether to retry the op on the same runner.
   * @throws JobLost, or Relocated if the work has moved to another runner
   */
  async #mayRetry({ op, label }: Step, answer: Json, tries: number): Promise<boolean> {
    const failure = opFailureOf(op, answer, tries, op === this.#context.task?.op);
    if (failure === undefined) return false;
    const { event, code, message } = failure;
    if (code === 'op_expired') throw new JobLost(message);
    const next = await this.placement.afterFailure(event, { class: 'runner', code, message, op });
    if (next === 'moved') throw new Relocated();
    if (next !== 'retry') return false;
    this.#context.onEvent?.({ type: 'retried', label, reason: code });
    await sleep(RETRY_MS * tries, this.#context.signal);
    return true;
  }
}

export function isReadOnly({ op }: Step): boolean {
  return READ_ONLY_OPS.has(op);
}

/** @throws OpFailed */
function resultOf(op: string, { answer }: Outcome): Json {
  if (answer['ok'] === true) return (answer['result'] ?? {}) as Json;
  const { code, message } = (answer['error'] ?? {}) as Json;
  throw new OpFailed(op, String(code), String(message));
}
