/**
 * Manages which runner one piece of work runs on. It holds one gateway job at a time, and orders the next one as
 * core/next-place.ts decides. If an op fails and the work cannot move to another runner, the caller gets the error, and
 * its session stays usable.
 */
import {
  type Choice,
  countOf,
  type Decision,
  newRecord,
  nextPlace,
  type PlaceEvent,
  type PlaceRecord,
} from '../core/next-place.js';
import { NoRunner, SessionLost } from '../errors.js';
import { type RetryOptions, sleep } from '../gateway/gateway-api.js';
import {
  type Failure,
  isCancelledByCaller,
  JobAbandoned,
  JobHandedBack,
  type JobOrder,
  type OpenJob,
  oneLine,
  operatorCancel,
  readJob,
} from '../gateway/job.js';
import { ABANDON_AFTER_SEC } from '../gateway/keepalive.js';
import type { Lookahead } from '../gateway/lookahead.js';
import { findRoute, runnersOf } from '../gateway/routing.js';
import type { OpLog } from '../restart/op-log.js';
import { avoiding, findChoice } from './choice.js';
import type { SessionContext } from './context.js';
import { type Need, withNeed } from './needs.js';
import { QueueWait } from './queue.js';

/** How long past a job's time limit calls about it are retried, because the gateway keeps the job a little longer. */
const AFTER_THE_END_MS = 60_000;
/** How long to wait for a cancelled job to end, which is longer than a gateway waits for the runner's confirmation. */
const CANCELLED_WITHIN_SEC = 30;

export class Placement {
  /** The running job. */
  open: OpenJob | undefined;
  readonly #context: SessionContext;
  readonly #log: OpLog;
  readonly #line: string;
  #order: JobOrder;
  #ticket: ReturnType<Lookahead['join']> | undefined;
  #job: { readonly id: string; readonly release: () => void } | undefined;
  /**
   * The `purpose` field of a job request that has got no reply. Repeating the request with it finds the job, which the
   * gateway may have created.
   */
  #requested: string | undefined;
  #hasOrdered = false;
  #endsAt = 0;
  #waitsFor = '';
  /**
   * The work's failures, and the number of gateway jobs ordered for it. For an offered task, both outlive this object.
   */
  readonly #history: { record: PlaceRecord; orders: number };

  constructor(context: SessionContext, log: OpLog) {
    const { order, mayMove, startWithinMs, stalledAfterMs } = context;
    this.#context = context;
    this.#log = log;
    this.#order = order;
    this.#history = context.task ?? { record: newRecord(false), orders: 0 };
    this.#line = JSON.stringify([
      order.jobType,
      order.target,
      order.requires,
      order.maxOutputBytes,
      order.priority,
      mayMove,
      startWithinMs,
      stalledAfterMs,
    ]);
  }

  /** The retry options for calls about the running job, which are retried for as long as the job may live. */
  get retryOptions(): RetryOptions {
    return { until: this.#endsAt, signal: this.#context.signal };
  }

  suggestName(name: string): void {
    this.#order = { ...this.#order, name: this.#order.name ?? oneLine(name) };
  }

  /**
   * Runs an upload. If the work has ordered no job yet, the upload first waits for its turn in the `Lookahead` queue.
   */
  async ahead(bytes: number, upload: () => Promise<void>): Promise<void> {
    if (!this.#hasOrdered && this.#ticket === undefined) {
      this.#ticket = this.#context.lookahead.join(this.#line, bytes, this.#context.signal);
      if (!this.#ticket.isNext) this.notifyWaiting('the runners are busy with earlier work of this program', true);
    }
    try {
      await this.#ticket?.turn;
      await upload();
    } catch (error) {
      this.leaveLine();
      throw error;
    }
  }

  /** Orders a job and waits until it runs. @throws NoRunner, JobLost, Cancelled, Refused, GatewayAway */
  async begin(): Promise<void> {
    const { api, mayMove, lookahead, onEvent, task } = this.#context;
    const wait: QueueWait = new QueueWait(
      this.#context,
      ({ message, reason }) => this.notifyWaiting(message, reason === 'busy'),
      async ({ reason }, unreachableMs) => {
        const decision = this.#decide({ type: 'queued', unreachableMs, isWorking: reason === 'busy' });
        const choice = await findChoice(this.#context, decision, this.#order, wait.retryOptions);
        return choice && avoiding(this.#order, choice);
      },
    );
    try {
      const isFirst = !this.#hasOrdered;
      if (isFirst && task !== undefined) await this.#follow(this.#decide({ type: 'attemptBegan' }), wait.retryOptions);
      const { target, unchecked, canSteer } = await findRoute(api, this.#order, mayMove, wait.retryOptions);
      // Keep the default idle limit at a gateway that implements only ReelBolt's specification, because nothing else
      // there ends the job of a dead client.
      let next: OpenJob | JobOrder = { ...this.#order, target, ...(!canSteer && { idleTimeoutSec: undefined }) };
      while (!('jobId' in next)) {
        await this.end(wait.retryOptions);
        this.#order = next;
        const jobId = await this.#create(wait.retryOptions);
        if (isFirst) this.#warnUnchecked(unchecked);
        next = await wait.start(jobId, next);
      }
      this.open = next;
    } catch (error) {
      if (!(error instanceof NoRunner)) throw error;
      lookahead.giveUp(this.#line, wait.limitMs, error);
      await this.end(wait.retryOptions, { class: 'input', code: error.code, message: error.message });
      throw error;
    } finally {
      this.leaveLine();
    }
    this.#waitsFor = '';
    this.#endsAt = Date.now() + this.#order.timeoutSec * 1_000 + AFTER_THE_END_MS;
    // Raise the priority, so that the work does not go to the end of the queue if this runner fails.
    this.#order = { ...this.#order, priority: (this.#context.order.priority ?? 0) + 1 };
    onEvent?.({
      type: 'opened',
      jobId: this.open.jobId,
      runnerId: this.open.runnerId,
      runnerName: this.open.runnerName,
    });
  }

  /**
   * Gives up a job that has ended or whose session is unusable, so that the next op orders a new job.
   * @throws SessionLost if the work has lost too many runners
   */
  async lose(why: string, cause?: Error): Promise<void> {
    const isEviction = cause instanceof JobAbandoned && this.#order.abandonAfterSec === undefined;
    const isBlameless = cause instanceof JobHandedBack || isEviction;
    const decision = this.#decide({ type: 'runnerLost', isBlameless });
    const choice = await this.#follow(decision, this.retryOptions);
    this.#history.record = decision.record;
    await this.end(this.retryOptions);
    this.#context.onEvent?.({ type: 'lost', why });
    this.#log.lost(why, isEviction);
    if (choice !== undefined) return;
    const lost = countOf(decision.record, 'lost');
    throw new SessionLost(`${lost} runners were lost during this work, the last because ${why}`, { cause });
  }

  /**
   * Cancels the gateway job that this run took over from an earlier run of the work but cannot continue, so that the
   * work starts over in a new job. This does not count as a failure of the job's runner.
   */
  async startOver(why: string, retryOptions: RetryOptions = this.retryOptions): Promise<void> {
    await this.#cancel(retryOptions);
    this.#context.onEvent?.({ type: 'lost', why });
    this.#log.gaveUp(why);
  }

  /**
   * Handles a failed op or task. The work moves to another runner if core/next-place.ts allows one that is available.
   */
  async afterFailure(
    event: PlaceEvent,
    failure: Failure,
    order: JobOrder = this.#order,
  ): Promise<'moved' | Decision['otherwise']> {
    const { task, signal, onEvent } = this.#context;
    const decision = this.#decide(event);
    const choice = await findChoice(this.#context, decision, order, this.retryOptions, () =>
      this.notifyWaiting(`${failure.code} on this runner, and the others are not connected`, false),
    );
    if (choice === undefined) {
      if (task !== undefined && decision.otherwise === 'end') task.record = decision.record;
      return decision.otherwise;
    }
    await this.end(this.retryOptions, failure);
    this.#take(decision, choice, order);
    onEvent?.({ type: 'lost', why: `${failure.op}: ${failure.code}: ${failure.message}` });
    if (choice.needs === 'nothing' && decision.delayMs !== undefined) await sleep(decision.delayMs, signal);
    if (decision.runsAlone === true) await task?.takeTurn();
    return 'moved';
  }

  /** Moves the work to a runner that has the missing capability `need`, if there is one. Returns whether it moved. */
  async moveFor(need: Need, op: string): Promise<boolean> {
    const requires = withNeed(this.#order.requires, need);
    if (requires === undefined) return false;
    const message = `this runner lacks ${need.list}: ${need.names.join(', ')}`;
    const failure = { class: 'runner', code: 'capability_mismatch', message, op } as const;
    return (await this.afterFailure({ type: 'runnerLacks' }, failure, { ...this.#order, requires })) === 'moved';
  }

  /**
   * Looks for a runner that could start a blocked task, and returns the function that moves the task there. The client
   * learns of a start a few seconds late, so a task that starts just before the move is cancelled and runs again.
   */
  async findIdle(why: string): Promise<(() => Promise<void>) | undefined> {
    const decision = this.#decide({ type: 'taskBlocked' });
    const choice = await findChoice(this.#context, decision, this.#order, { until: 0, signal: this.#context.signal });
    if (choice === undefined) return undefined;
    return async () => {
      await this.#cancel(this.retryOptions);
      this.#take(decision, choice);
      this.#context.onEvent?.({ type: 'lost', why: `another host is free, and here the task was ${why}` });
    };
  }

  /** Cancels the job, or ends it as failed. Never throws. */
  async end(retryOptions: RetryOptions, failure?: Failure): Promise<void> {
    const { api, openJobs, signal } = this.#context;
    const asked =
      this.#requested &&
      (await openJobs.create(api, this.#order, this.#requested, retryOptions).catch(() => undefined))?.id;
    const jobId = this.#job?.id ?? asked;
    const by = isTimeout(signal?.reason) ? 'timeout' : 'sender';
    if (jobId !== undefined) await openJobs.end(api, jobId, retryOptions, failure ?? by);
    // Remember the job after an abort, because the request to end it may not have arrived. The cancel that follows the
    // abort repeats that request.
    if (retryOptions.signal?.aborted !== true) this.forget();
  }

  /** Forgets a job that has ended, and stops renewing it. */
  forget(): void {
    if (this.#job !== undefined) this.#context.openJobs.release(this.#job.id);
    this.#job?.release();
    this.#job = undefined;
    this.#requested = undefined;
    this.open = undefined;
  }

  /** The ffmpeg version that the current runner advertises, if this gateway lists the runner. */
  async ffmpegVersion(): Promise<string | undefined> {
    const runners = await runnersOf(this.#context.api, this.#order);
    const version = runners.find(({ runnerId }) => runnerId === this.open?.runnerId)?.capabilities?.['ffmpegVersion'];
    return typeof version === 'string' ? version : undefined;
  }

  /**
   * Reports a new reason to wait. A program without a listener would seem to hang, so an unusual wait prints a warning.
   */
  notifyWaiting(why: string, isOrdinary: boolean): void {
    const { onEvent, warn } = this.#context;
    if (why === this.#waitsFor) return;
    this.#waitsFor = why;
    onEvent?.({ type: 'waiting', why, ...(isOrdinary && { isBusy: true }) });
    if (onEvent === undefined && !isOrdinary) warn(`the work waits: ${why}`);
  }

  #warnUnchecked(names: readonly string[]): void {
    if (names.length === 0) return;
    const why = `this gateway does not check ${names.map((name) => `requires.${name}`).join(', ')}, so the work may run on a runner without it`;
    this.#context.onEvent?.({ type: 'warning', why });
    this.#context.warn(why);
  }

  async #create(retryOptions: RetryOptions): Promise<string> {
    const { api, purpose, keepalive, openJobs } = this.#context;
    const { abandonAfterSec = ABANDON_AFTER_SEC } = this.#order;
    for (;;) {
      await openJobs.settle(api, retryOptions);
      this.#hasOrdered = true;
      this.#history.orders += 1;
      this.#requested = this.#history.orders === 1 ? purpose : `${purpose}#${this.#history.orders}`;
      const { id, isNew, ended } = await openJobs.create(api, this.#order, this.#requested, retryOptions);
      this.#requested = undefined;
      // Unless the work can be restarted, a job that has already ended comes from a request whose reply was lost, or
      // the operator has cancelled an earlier attempt.
      if (ended !== undefined && !this.#log.isResumable && isCancelledByCaller(ended)) throw operatorCancel();
      if (ended !== undefined) continue;
      this.#job = { id, release: keepalive.hold(id, abandonAfterSec) };
      try {
        if (await this.#log.claim(id, isNew)) return id;
      } catch (error) {
        // Leave the earlier run's job open, so that a run with `onRestart` finds it.
        if (this.#log.isAmbiguous && !isNew) this.forget();
        throw error;
      }
      await this.startOver(
        'the earlier job of this execution has other options or no whole log, was closing, or has continued a run',
        retryOptions,
      );
    }
  }

  #decide(event: PlaceEvent): Decision {
    const at = { runnerId: this.open?.runnerId, avoided: this.#order.avoidRunners ?? [] };
    return nextPlace(this.#history.record, event, at);
  }

  async #follow(decision: Decision, retryOptions: RetryOptions): Promise<Choice | undefined> {
    const choice = await findChoice(this.#context, decision, this.#order, retryOptions);
    if (choice !== undefined) this.#take(decision, choice);
    return choice;
  }

  #take({ record }: Decision, choice: Choice, order: JobOrder = this.#order): void {
    this.#history.record = record;
    this.#order = avoiding(order, choice);
  }

  /** Cancels the job and waits for its end, because only then may the same execution open another session. */
  async #cancel(retryOptions: RetryOptions): Promise<void> {
    const jobId = this.#job?.id;
    await this.end(retryOptions);
    if (jobId !== undefined) await readJob(this.#context.api, jobId, retryOptions, CANCELLED_WITHIN_SEC);
  }

  /** Leaves the `Lookahead` queue, so that the next piece of work in it may start its upload. */
  leaveLine(): void {
    this.#ticket?.leave();
    this.#ticket = undefined;
  }
}

/** Whether this is the abort reason of `AbortSignal.timeout`, or of a local job that has timed out. */
function isTimeout(reason: unknown): boolean {
  return reason instanceof Error && (reason.name === 'TimeoutError' || ('code' in reason && reason.code === 'timeout'));
}
