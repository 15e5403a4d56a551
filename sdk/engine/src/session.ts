/**
 * One session on whatever computer has it. It runs one op after the other, as the protocol demands.
 *
 * If the computer is lost, the session begins again on another one: a new job with a new key, then `restore` brings back
 * what the lost one had, then the op that was interrupted runs. The caller only sees that it took longer.
 *
 * The name of an op (its opId) comes from its place and its content. An engine that dies and starts again with the same
 * execution therefore gets the finished ops from the runner's memory and goes on where it was.
 */
import { createHash } from 'node:crypto';
import { faultOf } from '@reelhost/reelbolt-protocol/faults';
import type { SessionContext } from './context.js';
import { Cancelled, EngineError, GatewayAway, MediaRejected, OpFailed, ProgramFailed, Refused } from './errors.js';
import { type Json, messageOf, sleep, throwIfCancelled } from './gateway-api.js';
import { type Failure, isOver, JobLost, readJob, whyOver } from './job.js';
import { needOf } from './needs.js';
import { Placement } from './placement.js';
import type { Moved } from './transfer.js';

/** One op. `args` is called for each try, because URLs are made when they are needed. */
export interface Step {
  readonly op: string;
  /** For people, for example `encode the trailer`. */
  readonly label: string;
  readonly args: (jobId: string) => Json | Promise<Json>;
  readonly timeoutSec?: number | undefined;
  /** Runs each time the op has succeeded, before the next one. */
  readonly done?: () => Promise<void>;
}

/** Tries of an op whose error may pass. */
const MAX_TRIES = 4;
const RETRY_MS = 500;
/** A new URL helps against these, even if the runner calls them final. */
const WITH_A_NEW_URL = new Set(['stage_failed', 'publish_failed']);
const PROGRESS_MS = 1_000;
const END_WITHIN_MS = 30_000;
/** How long failed work tries to end its job. */
export const CANCEL_WITHIN_MS = 10_000;

/** The work has left its runner. */
class Relocated extends Error {}

/** See the head of this file. */
export abstract class Session {
  readonly #context: SessionContext;
  protected readonly placement: Placement;
  /** The place of each step in the work. A repeated step keeps it, so it keeps its opId too. */
  readonly #places = new WeakMap<Step, number>();
  #stepCount = 0;
  #lastOp: string | undefined;
  #hasFailed = false;
  #last: Promise<unknown> = Promise.resolve();

  constructor(context: SessionContext) {
    this.#context = context;
    this.placement = new Placement(context);
  }

  /** Brings a new and empty session to where the lost one was. */
  protected abstract restore(attempt: (step: Step) => Promise<Json>): Promise<void>;

  /** Runs an op after all earlier ones. @throws EngineError */
  protected run(step: Step): Promise<Json> {
    this.#stepCount += 1;
    this.#places.set(step, this.#stepCount);
    const result = this.#last.then(() => this.#perform(step));
    this.#last = result.catch(() => undefined);
    return result;
  }

  /** Ends the session in order. Its files on the runner are removed. */
  async close(): Promise<void> {
    await this.#last;
    const { open } = this.placement;
    if (open === undefined) return await this.cancel(END_WITHIN_MS);
    const { api, signal } = this.#context;
    try {
      await this.#attempt({ op: 'close', label: 'close', args: () => ({}), timeoutSec: 60 });
      // Only now may the same execution open another session.
      await readJob(api, open.jobId, { until: Date.now() + END_WITHIN_MS, signal }, END_WITHIN_MS / 1_000);
      this.placement.forget();
    } catch (error) {
      // The results are delivered, so a runner that cannot clean up does not fail the work.
      if (!(error instanceof JobLost || error instanceof OpFailed || error instanceof GatewayAway)) throw error;
      await this.cancel(0);
    }
  }

  /** Stops whatever runs. If the gateway is away for longer than `withinMs`, the job ends as abandoned or idle. */
  async cancel(withinMs: number): Promise<void> {
    this.placement.leaveLine();
    await this.placement.end({ until: Date.now() + withinMs });
  }

  /** Like `cancel`, but for good, and the gateway records `error` as the job's failure. The engine calls it. */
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
    const { op, reason: code } = error;
    const message = error.message.slice(`${op}: ${code}: `.length);
    return { class: faultOf({ code }) === 'input' ? 'input' : 'runner', code, message, op };
  }

  /** Tells about a transfer of this computer. */
  protected moving(label: string, stage: 'upload' | 'download'): Moved {
    const { onEvent } = this.#context;
    let toldAt = Date.now();
    return (done, total) => {
      if (Date.now() < toldAt + PROGRESS_MS) return;
      toldAt = Date.now();
      onEvent?.({ type: 'progress', label, stage, percent: (100 * done) / total, detail: undefined });
    };
  }

  async #perform(step: Step): Promise<Json> {
    const { onEvent, signal } = this.#context;
    const { op, label } = step;
    let result: Json | undefined;
    let problem: string | undefined;
    onEvent?.({ type: 'started', op, label });
    try {
      for (;;) {
        throwIfCancelled(signal);
        // A step that ran beside the failed one must not order a job that nobody would end.
        if (this.#hasFailed) throw new Cancelled('the work has ended');
        try {
          if (this.placement.open === undefined) await this.#begin();
          result = await this.#attempt(step);
          return result;
        } catch (error) {
          if (error instanceof JobLost) await this.placement.lose(error.message, error);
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

  async #begin(): Promise<void> {
    try {
      await this.placement.begin();
      if (this.#hasFailed) throw new Cancelled('the work has ended');
      await this.restore((step) => this.#attempt(step));
    } catch (error) {
      if (error instanceof JobLost || error instanceof Relocated) throw error;
      // The next op must not meet a session that is half restored.
      await this.placement.end(
        { until: error instanceof GatewayAway ? 0 : Date.now() + CANCEL_WITHIN_MS },
        this.#failureOf(error),
      );
      throw error;
    }
  }

  /** Runs an op in the open session. After an error that may pass it tries again. @throws JobLost, Relocated, OpFailed */
  async #attempt(step: Step): Promise<Json> {
    this.#lastOp = step.op;
    for (let tries = 1; ; tries += 1) {
      if (this.placement.open === undefined) throw new Cancelled('the work has ended');
      const { jobId, sessionId } = this.placement.open;
      const args = await step.args(jobId);
      const opId = `${this.#places.get(step) ?? 0}-${tries}-${contentOf(step.op, args)}`;
      const answer = await this.#ask({ jobId, sessionId, opId }, step, args);
      const need = needOf(step.op, args, answer);
      if (need !== undefined && (await this.placement.moveFor(need, step.op))) throw new Relocated();
      if (answer['ok'] === true) {
        await step.done?.();
        return (answer['result'] ?? {}) as Json;
      }
      await this.#beforeRetry(step, (answer['error'] ?? {}) as Json, tries);
    }
  }

  /** Returns if the same runner should try again. @throws JobLost, Relocated, OpFailed */
  async #beforeRetry({ op, label }: Step, error: Json, tries: number): Promise<void> {
    const [code, message, retryable] = [String(error['code']), String(error['message']), error['retryable'] === true];
    if (code === 'op_expired') throw new JobLost(message);
    const fault = faultOf({ code, retryable });
    const isLast = tries >= MAX_TRIES || !(retryable || WITH_A_NEW_URL.has(code));
    // A move repeats all earlier steps, so a fault that may pass gets its retries first.
    const isLasting = isLast || fault === 'host' || code === 'disk_full';
    // `moveFor` has looked for a runner with a missing op already.
    const mayMove = isLasting && op !== 'close' && code !== 'unsupported_op';
    if (mayMove && (await this.placement.moveOff(fault, { class: 'runner', code, message, op }, isLast)))
      throw new Relocated();
    if (isLast) throw new OpFailed(op, code, message);
    this.#context.onEvent?.({ type: 'retried', label, reason: code });
    await sleep(RETRY_MS * tries, this.#context.signal);
  }

  /** Asks until the runner has answered, always with the same opId. */
  async #ask(
    { jobId, sessionId, opId }: { jobId: string; sessionId: string; opId: string },
    step: Step,
    args: Json,
  ): Promise<Json> {
    const { api, order, signal } = this.#context;
    const { patience } = this.placement;
    const body = { opId, op: step.op, args, timeoutSec: step.timeoutSec ?? order.timeoutSec };
    const progress = this.#watch(jobId, opId, step.label);
    try {
      for (;;) {
        const answer = await api.call('POST', `/sessions/${sessionId}/ops`, body, patience);
        if (answer.status === 200) return answer.body;
        // 410 also means that the runner is away for a moment. Only the job says whether it is lost.
        if (answer.status !== 410 && answer.status !== 409) throw new Refused(`${step.op}: ${messageOf(answer)}`);
        const job = await readJob(api, jobId, patience);
        if (isOver(job)) throw whyOver(job);
        if (answer.body['error'] === 'op_cancelled') throw new Cancelled(`the work was stopped: ${messageOf(answer)}`);
        await sleep(RETRY_MS, signal);
      }
    } finally {
      clearInterval(progress);
    }
  }

  /** Reads the job once a second while an op runs, if anybody wants to know. */
  #watch(jobId: string, opId: string, label: string): NodeJS.Timeout | undefined {
    const { api, signal, onEvent } = this.#context;
    if (onEvent === undefined) return undefined;
    let last = '';
    const look = async (): Promise<void> => {
      const { progress } = await readJob(api, jobId, { until: 0, signal });
      const { stage, percent, detail, opId: of } = (progress ?? {}) as Json;
      const now = JSON.stringify(progress);
      if (typeof stage !== 'string' || now === last || (of !== undefined && of !== opId)) return;
      last = now;
      onEvent({
        type: 'progress',
        label,
        stage,
        percent: typeof percent === 'number' ? percent : undefined,
        detail: typeof detail === 'string' ? detail : undefined,
      });
    };
    return setInterval(() => void look().catch(() => undefined), PROGRESS_MS).unref();
  }
}

/** The digest of an op. URLs are new at each try, so they do not count. */
function contentOf(op: string, args: Json): string {
  const lasting = JSON.stringify(args, (name, value: unknown) => (/^(?:url|putUrl)$/.test(name) ? undefined : value));
  return createHash('sha256').update(`${op} ${lasting}`).digest('hex').slice(0, 32);
}
