/**
 * Where one piece of work runs. It holds one job of the gateway at a time, and orders the next when a runner is lost, sick
 * or unsuited. It leaves a runner only if another could take the work: otherwise the error goes to the caller, whose
 * session stays usable.
 */
import type { Fault } from '@reelhost/reelbolt-protocol/faults';
import { NoRunner, SessionLost } from '../errors.js';
import { type Patience, sleep } from '../gateway/gateway-api.js';
import {
  cancelJob,
  createJob,
  type Failure,
  failJob,
  JobAbandoned,
  JobHandedBack,
  type JobOrder,
  type OpenJob,
  oneLine,
  readJob,
} from '../gateway/job.js';
import { ABANDON_AFTER_SEC } from '../gateway/keepalive.js';
import type { Lookahead } from '../gateway/lookahead.js';
import { expectsRunners, findRoute, runnersOf } from '../gateway/routing.js';
import type { OpLog } from '../restart/op-log.js';
import type { SessionContext } from './context.js';
import { type Need, withNeed } from './needs.js';
import { QueueWait } from './queue.js';

/** Runners that one piece of work may lose. */
const MAX_LOST = 4;
/** Hand-backs and evictions say nothing about the work, so they have a limit of their own. Further ones count as lost runners. */
const MAX_HANDED_BACK = 32;
/** The likelier it is that the input causes a fault, the fewer runners it is tried on. */
const MAX_MOVES: Readonly<Record<Fault, number>> = { host: 32, suspect: 8, unsuited: 3, input: 0 };
/** The gateway's limit. */
export const MAX_AVOIDED = 32;
/** How long work on a sick runner waits for others that are expected back. */
const EXPECT_WITHIN_MS = 300_000;
const EXPECT_EVERY_MS = 2_000;
/** The gateway keeps a job a little longer than its time limit. */
const AFTER_THE_END_MS = 60_000;
/** Longer than a gateway waits for a runner to confirm a cancel. */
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
  /** The purpose of a job that the gateway may have created, although nobody has heard its id. */
  #asked: string | undefined;
  #jobCount = 0;
  #endsAt = 0;
  #waitsFor = '';
  readonly #lostOn: (string | undefined)[] = [];
  #handedBack = 0;
  readonly #moves: Fault[] = [];

  constructor(context: SessionContext, log: OpLog) {
    const { order, mayMove, startWithinMs, stalledAfterMs } = context;
    this.#context = context;
    this.#log = log;
    this.#order = order;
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

  /** For calls about the running job: as long as it may live. */
  get patience(): Patience {
    return { until: this.#endsAt, signal: this.#context.signal };
  }

  suggestName(name: string): void {
    this.#order = { ...this.#order, name: this.#order.name ?? oneLine(name) };
  }

  /** Runs an upload. Before the first job it waits for its turn in the batch. */
  async ahead(bytes: number, upload: () => Promise<void>): Promise<void> {
    if (this.#jobCount === 0 && this.#ticket === undefined) {
      this.#ticket = this.#context.lookahead.join(this.#line, bytes, this.#context.signal);
      if (!this.#ticket.isNext) this.tellWaiting('the runners are busy with earlier work of this program', true);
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
    const { api, mayMove, lookahead, onEvent } = this.#context;
    const wait = new QueueWait(this.#context, ({ message, reason }) => this.tellWaiting(message, reason === 'busy'));
    try {
      const { target, unchecked } = await findRoute(api, this.#order, mayMove, wait.patience);
      const isFirst = this.#jobCount === 0;
      let next: OpenJob | JobOrder = { ...this.#order, target };
      while (!('jobId' in next)) {
        await this.end(wait.patience);
        this.#order = next;
        const jobId = await this.#create(wait.patience);
        if (isFirst) this.#tellUnchecked(unchecked);
        next = await wait.start(jobId, next);
      }
      this.open = next;
    } catch (error) {
      if (!(error instanceof NoRunner)) throw error;
      lookahead.giveUp(this.#line, wait.limitMs, error);
      await this.end(wait.patience, { class: 'input', code: error.code, message: error.message });
      throw error;
    } finally {
      this.leaveLine();
    }
    this.#waitsFor = '';
    this.#endsAt = Date.now() + this.#order.timeoutSec * 1_000 + AFTER_THE_END_MS;
    // If this runner fails, the work does not go to the end of the queue.
    this.#order = { ...this.#order, priority: (this.#context.order.priority ?? 0) + 1 };
    onEvent?.({
      type: 'opened',
      jobId: this.open.jobId,
      runnerId: this.open.runnerId,
      runnerName: this.open.runnerName,
    });
  }

  /** The job has ended, or its session is useless. @throws SessionLost if that has happened too often */
  async lose(why: string, cause?: Error): Promise<void> {
    const isEviction = cause instanceof JobAbandoned && this.#order.abandonAfterSec === undefined;
    const isBlameless = cause instanceof JobHandedBack || isEviction;
    if (isBlameless && this.#handedBack < MAX_HANDED_BACK) this.#handedBack += 1;
    else await this.#countLoss();
    await this.end(this.patience);
    this.#context.onEvent?.({ type: 'lost', why });
    this.#log.lost(why, isEviction);
    if (this.#lostOn.length <= MAX_LOST) return;
    throw new SessionLost(`${this.#lostOn.length} runners were lost during this work, the last because ${why}`, {
      cause,
    });
  }

  /** Ends a job of an earlier run that this run cannot use. That is no fault of its runner. */
  async startOver(why: string, patience: Patience = this.patience): Promise<void> {
    const jobId = this.#job?.id;
    await this.end(patience);
    // Only then may the same execution open another session.
    if (jobId !== undefined) await readJob(this.#context.api, jobId, patience, CANCELLED_WITHIN_SEC);
    this.#context.onEvent?.({ type: 'lost', why });
    this.#log.gaveUp(why);
  }

  /** Leaves a runner that failed, if there is another. Before the work would fail, `isLastChance` waits for absent ones. */
  async moveOff(fault: Fault, failure: Failure, isLastChance: boolean): Promise<boolean> {
    const { api, signal, startWithinMs = EXPECT_WITHIN_MS } = this.#context;
    if (this.#moves.filter((each) => each === fault).length >= MAX_MOVES[fault]) return false;
    const order = this.#elsewhere();
    const until = isLastChance && fault !== 'unsuited' ? Date.now() + Math.min(startWithinMs, EXPECT_WITHIN_MS) : 0;
    for (;;) {
      // Asked first, so that a runner that connects between the two questions is not missed.
      const isExpected = Date.now() < until && (await expectsRunners(api, order, this.patience));
      const isServed = await this.#isServed(order);
      if (isServed) break;
      if (isServed === undefined || !isExpected) return false;
      this.tellWaiting(`${failure.code} on this runner, and the others are not connected`, false);
      await sleep(EXPECT_EVERY_MS, signal);
    }
    this.#moves.push(fault);
    await this.#move(order, failure);
    return true;
  }

  /** Leaves a runner that lacks something, if another has it. */
  async moveFor(need: Need, op: string): Promise<boolean> {
    const requires = withNeed(this.#order.requires, need);
    if (requires === undefined) return false;
    const order = { ...this.#elsewhere(), requires };
    if (!(await this.#isServed(order))) return false;
    const message = `this runner lacks ${need.list}: ${need.names.join(', ')}`;
    await this.#move(order, { class: 'runner', code: 'capability_mismatch', message, op });
    return true;
  }

  /** Cancels the job, or ends it as failed. Never throws. */
  async end(patience: Patience, failure?: Failure): Promise<void> {
    const { api } = this.#context;
    const asked = this.#asked && (await createJob(api, this.#order, this.#asked, patience).catch(() => undefined))?.id;
    const jobId = this.#job?.id ?? asked;
    if (jobId !== undefined) await (failure ? failJob(api, jobId, failure, patience) : cancelJob(api, jobId, patience));
    // An interrupted call may not have arrived. The cancel that follows an abort repeats it.
    if (patience.signal?.aborted !== true) this.forget();
  }

  /** The job has ended. */
  forget(): void {
    this.#job?.release();
    this.#job = undefined;
    this.#asked = undefined;
    this.open = undefined;
  }

  /** The ffmpeg version that the current runner advertises, if this gateway lists the runner. */
  async ffmpegVersion(): Promise<string | undefined> {
    const runners = await runnersOf(this.#context.api, this.#order);
    const version = runners.find(({ runnerId }) => runnerId === this.open?.runnerId)?.capabilities?.['ffmpegVersion'];
    return typeof version === 'string' ? version : undefined;
  }

  /** Reports a new reason to wait. A program that listens to nothing would seem to hang, so it gets a warning. */
  tellWaiting(why: string, isOrdinary: boolean): void {
    const { onEvent, warn } = this.#context;
    if (why === this.#waitsFor) return;
    this.#waitsFor = why;
    onEvent?.({ type: 'waiting', why, ...(isOrdinary && { isBusy: true }) });
    if (onEvent === undefined && !isOrdinary) warn(`the work waits: ${why}`);
  }

  #tellUnchecked(names: readonly string[]): void {
    if (names.length === 0) return;
    const why = `this gateway does not check ${names.map((name) => `requires.${name}`).join(', ')}, so the work may run on a runner without it`;
    this.#context.onEvent?.({ type: 'warning', why });
    this.#context.warn(why);
  }

  async #create(patience: Patience): Promise<string> {
    const { api, purpose, keepalive } = this.#context;
    const { abandonAfterSec = ABANDON_AFTER_SEC } = this.#order;
    for (;;) {
      this.#jobCount += 1;
      this.#asked = this.#jobCount === 1 ? purpose : `${purpose}#${this.#jobCount}`;
      const job = await createJob(api, this.#order, this.#asked, patience);
      this.#asked = undefined;
      if (job === undefined) continue;
      const { id, isNew } = job;
      this.#job = { id, release: keepalive.hold(id, abandonAfterSec) };
      if (await this.#log.claim(id, isNew)) return id;
      await this.startOver(
        'the earlier job of this execution has other options or no whole log, was closing, or has continued a run',
        patience,
      );
    }
  }

  async #countLoss(): Promise<void> {
    const runnerId = this.open?.runnerId;
    // A runner that loses the same work twice may share its key with another host.
    if (runnerId !== undefined && this.#lostOn.includes(runnerId) && (await this.#isServed(this.#elsewhere()))) {
      this.#order = this.#elsewhere();
    }
    this.#lostOn.push(runnerId);
  }

  #elsewhere(): JobOrder {
    const avoided = [...(this.#order.avoidRunners ?? []), this.open?.runnerId].filter((id) => id !== undefined);
    return { ...this.#order, avoidRunners: avoided.slice(-MAX_AVOIDED) };
  }

  /** Whether a connected runner matches. Undefined if this gateway cannot tell. */
  async #isServed(order: JobOrder): Promise<boolean | undefined> {
    const { reason, canSteer } = await findRoute(this.#context.api, order, this.#context.mayMove, this.patience);
    return canSteer ? reason === 'busy' || reason === 'unavailable' : undefined;
  }

  async #move(order: JobOrder, failure: Failure): Promise<void> {
    await this.end(this.patience, failure);
    this.#order = order;
    this.#context.onEvent?.({ type: 'lost', why: `${failure.op}: ${failure.code}: ${failure.message}` });
  }

  /** Lets the next work of the batch upload. */
  leaveLine(): void {
    this.#ticket?.leave();
    this.#ticket = undefined;
  }
}
