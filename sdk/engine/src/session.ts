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
import { Cancelled, OpFailed, Refused, SessionLost } from './errors.js';
import { type GatewayApi, type Json, messageOf, sleep, throwIfCancelled } from './gateway-api.js';
import {
  cancelJob,
  createJob,
  FreeElsewhere,
  freerTarget,
  isOver,
  JobLost,
  type JobOrder,
  type OpenJob,
  openJob,
  readJob,
  runnersOf,
  type Target,
  whyOver,
} from './job.js';
import type { Moved } from './transfer.js';

/** One op. `args` is called for each try, because URLs are made when they are needed. */
export interface Step {
  readonly op: string;
  /** For people, for example `encode the trailer`. */
  readonly label: string;
  readonly args: (jobId: string) => Json | Promise<Json>;
  readonly timeoutSec?: number | undefined;
}

/** What happens meanwhile. `label` names the op. */
export type SessionEvent =
  | { readonly type: 'waiting'; readonly why: string }
  | { readonly type: 'opened'; readonly jobId: string; readonly runnerId: string | undefined }
  | { readonly type: 'lost'; readonly why: string }
  | { readonly type: 'started'; readonly op: string; readonly label: string }
  | {
      readonly type: 'progress';
      readonly label: string;
      /** What the runner does. `upload` before an op and `download` after it are done by this computer. */
      readonly stage: string;
      /** 0 to 100, if the runner can tell. */
      readonly percent: number | undefined;
      readonly detail: string | undefined;
    }
  | { readonly type: 'retried'; readonly label: string; readonly reason: string }
  | {
      readonly type: 'ended';
      readonly op: string;
      readonly label: string;
      readonly result: Json | undefined;
      /** Why there is no result. */
      readonly problem: string | undefined;
    };

/** What every session needs. */
export interface SessionContext {
  readonly api: GatewayApi;
  /** Its target is only the first idea if `mayMove` is true. */
  readonly order: JobOrder;
  readonly mayMove: boolean;
  readonly purpose: string;
  readonly startWithinMs: number;
  readonly signal: AbortSignal | undefined;
  readonly onEvent: ((event: SessionEvent) => void) | undefined;
}

/** Tries of an op whose error may pass. */
const MAX_TRIES = 4;
const RETRY_MS = 500;
/** A new URL helps against these, even if the runner calls them final. */
const WITH_A_NEW_URL = new Set(['stage_failed', 'publish_failed']);
/** Computers that one piece of work may lose. */
const MAX_LOST = 4;
const PROGRESS_MS = 1_000;
/** The gateway keeps a job a little longer than its time limit. */
const AFTER_THE_END_MS = 60_000;
const END_WITHIN_MS = 30_000;

/** See the head of this file. */
export abstract class Session {
  readonly #context: SessionContext;
  #open: OpenJob | undefined;
  /** The purpose of a job that the gateway may have created, although nobody has heard its id. */
  #asked: string | undefined;
  #target: Target | undefined;
  #endsAt = 0;
  /** The place of each step in the work. A repeated step keeps it, so it keeps its opId too. */
  readonly #places = new WeakMap<Step, number>();
  #stepCount = 0;
  #jobCount = 0;
  #lost = 0;
  #last: Promise<unknown> = Promise.resolve();

  constructor(context: SessionContext) {
    this.#context = context;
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
    const open = this.#open;
    if (open === undefined) return;
    const { api, signal } = this.#context;
    try {
      await this.#attempt({ op: 'close', label: 'close', args: () => ({}), timeoutSec: 60 });
      // Only now may the same execution open another session.
      await readJob(api, open.jobId, { until: Date.now() + END_WITHIN_MS, signal }, END_WITHIN_MS / 1_000);
    } catch (error) {
      if (!(error instanceof JobLost)) throw error;
    }
    this.#open = undefined;
  }

  /** Stops whatever runs. If the gateway is away for longer than `withinMs`, the job ends by its idle limit. */
  async cancel(withinMs: number): Promise<void> {
    const { api, order } = this.#context;
    const patience = { until: Date.now() + withinMs };
    const asked = this.#asked && (await createJob(api, order, this.#asked, patience).catch(() => undefined));
    const jobId = this.#open?.jobId ?? asked;
    if (jobId !== undefined) await cancelJob(api, jobId, patience);
    this.#open = undefined;
    this.#asked = undefined;
  }

  /** The ffmpeg version that the current runner advertises, if this gateway lists the runner. */
  protected async ffmpegVersion(): Promise<string | undefined> {
    const { api, order } = this.#context;
    const runners = await runnersOf(api, order, this.#target ?? order.target);
    const version = runners.find(({ runnerId }) => runnerId === this.#open?.runnerId)?.capabilities?.['ffmpegVersion'];
    return typeof version === 'string' ? version : undefined;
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
        try {
          if (this.#open === undefined) await this.#begin();
          result = await this.#attempt(step);
          return result;
        } catch (error) {
          if (!(error instanceof JobLost)) throw error;
          this.#lose(error);
        }
      }
    } catch (error) {
      problem = (error as Error).message;
      throw error;
    } finally {
      onEvent?.({ type: 'ended', op, label, result, problem });
    }
  }

  #lose(loss: JobLost): void {
    this.#open = undefined;
    this.#lost += 1;
    this.#context.onEvent?.({ type: 'lost', why: loss.message });
    if (this.#lost <= MAX_LOST) return;
    throw new SessionLost(`${this.#lost} computers were lost over this work, the last because ${loss.message}`);
  }

  async #begin(): Promise<void> {
    const { api, mayMove, purpose, startWithinMs, signal, onEvent } = this.#context;
    let { order } = this.#context;
    if (mayMove) order = { ...order, target: await freerTarget(api, order, order.target) };
    this.#target = order.target;
    let jobId: string | undefined;
    while (jobId === undefined) {
      this.#jobCount += 1;
      this.#asked = this.#jobCount === 1 ? purpose : `${purpose}#${this.#jobCount}`;
      jobId = await createJob(api, order, this.#asked, { until: Date.now() + startWithinMs, signal });
    }
    this.#open = { jobId, sessionId: '', runnerId: undefined };
    this.#asked = undefined;
    const waiting = (why: string, online: number): void => {
      onEvent?.({ type: 'waiting', why });
      // A program that listens to nothing would seem to hang.
      if (onEvent === undefined && online === 0) process.emitWarning(`the work waits: ${why}`, 'ReelhostWarning');
    };
    try {
      this.#open = await openJob(api, jobId, order, { startWithinMs, signal, mayMove, waiting });
    } catch (error) {
      if (!(error instanceof FreeElsewhere)) throw error;
      return await this.#begin();
    }
    this.#endsAt = Date.now() + order.timeoutSec * 1_000 + AFTER_THE_END_MS;
    onEvent?.({ type: 'opened', jobId, runnerId: this.#open.runnerId });
    try {
      await this.restore((step) => this.#attempt(step));
    } catch (error) {
      // The next op must not meet a session that is half restored.
      if (!(error instanceof JobLost)) await this.cancel(END_WITHIN_MS);
      throw error;
    }
  }

  /** Runs an op in the open session. After an error that may pass it tries again. @throws JobLost, OpFailed */
  async #attempt(step: Step): Promise<Json> {
    for (let tries = 1; ; tries += 1) {
      const { jobId, sessionId } = this.#open as OpenJob;
      const args = await step.args(jobId);
      const opId = `${this.#places.get(step) ?? 0}-${tries}-${contentOf(step.op, args)}`;
      const answer = await this.#ask({ jobId, sessionId, opId }, step, args);
      if (answer['ok'] === true) return (answer['result'] ?? {}) as Json;
      const { code, message, retryable } = (answer['error'] ?? {}) as Json;
      const reason = String(code);
      if (reason === 'op_expired') throw new JobLost('it has forgotten the op');
      if (tries >= MAX_TRIES || !(retryable === true || WITH_A_NEW_URL.has(reason))) {
        throw new OpFailed(step.op, reason, String(message));
      }
      this.#context.onEvent?.({ type: 'retried', label: step.label, reason });
      await sleep(RETRY_MS * tries, this.#context.signal);
    }
  }

  /** Asks until the runner has answered, always with the same opId. */
  async #ask(
    { jobId, sessionId, opId }: { jobId: string; sessionId: string; opId: string },
    step: Step,
    args: Json,
  ): Promise<Json> {
    const { api, order, signal } = this.#context;
    const patience = { until: this.#endsAt, signal };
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
