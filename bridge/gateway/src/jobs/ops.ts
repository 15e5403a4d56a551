/**
 * Runs the ops of sessions. A session has at most one op in flight. Requests with the same opId wait for the same
 * answer, and any other op is refused. An op's arguments are kept only in memory.
 *
 * An op waits while its runner is disconnected. If the runner reconnects here, the op is sent again with its opId. If
 * the runner reconnects elsewhere, or the session is lost, the waiting requests get the outcome `moved`, and check
 * again which gateway serves the session.
 */
import type { RawJson, RunnerMessage } from '@reelhost/reelbolt-protocol';
import { cannotCross, slowLineText } from '@reelhost/reelbolt-protocol/internal';
import type { Context } from '../context.js';
import { routeOf } from '../core/op-route.js';
import { isTaskOp } from '../core/task-ops.js';
import type { FailedOps } from '../fleet/failed-ops.js';
import { failureOfOp } from '../fleet/failure-text.js';
import type { Health } from '../fleet/health.js';
import type { Held, Runners } from '../runners/runners.js';
import type { Availability } from '../store/availability.js';
import { UNSTORABLE } from '../store/database.js';
import { OpTime } from './op-time.js';

/** The minimum interval between checks of an op's timeout, once a busy connection has postponed that timeout. */
const RECHECK_MS = 1_000;

/** An engine client's request for an op. */
export interface OpAsk {
  readonly sessionId: string;
  readonly opId: string;
  readonly op: string;
  readonly args: RawJson;
  /** The op's timeout, which is capped at the job's. */
  readonly timeoutSec: number | undefined;
  /** Aborted when nobody waits for the answer any more. */
  readonly signal: AbortSignal;
}

/**
 * The result of an op. `answerText` is the runner's unchanged `{ok, result | error}`. `moved` means that the caller
 * must route the op again, because the session has ended or another gateway may serve it now.
 */
export type OpOutcome =
  | { readonly kind: 'answered'; readonly opId: string; readonly answerText: string }
  | { readonly kind: 'lost'; readonly reason: string }
  | { readonly kind: 'inFlight'; readonly opId: string }
  | { readonly kind: 'cancelled' }
  | { readonly kind: 'timeout'; readonly opId: string }
  | { readonly kind: 'moved' };

interface Pending {
  readonly opId: string;
  readonly op: string;
  readonly args: RawJson;
  timeoutSec: number;
  /** The time spent sending the op's request over connections that closed before it arrived. */
  lostMs: number;
  readonly waiters: Map<(outcome: OpOutcome) => void, OpTime>;
}

interface OpsParts extends Context {
  readonly runners: Runners;
  readonly availability: Availability;
  readonly failedOps: FailedOps;
  readonly health: Health;
  readonly jobsInHand: { completeIsDue(at: number): void };
}

export class Ops {
  /** The op in flight, by session id. */
  readonly #pending = new Map<string, Pending>();

  constructor(private readonly parts: OpsParts) {}

  /** Runs an op, or waits for the running op with the same id. `jobTimeoutSec` caps the op's timeout. */
  ask(ask: OpAsk, jobTimeoutSec: number): Promise<OpOutcome> {
    const { sessionId, opId, op, args } = ask;
    const known = this.#pending.get(sessionId);
    if (known !== undefined && known.opId !== opId) return Promise.resolve({ kind: 'inFlight', opId: known.opId });
    const timeoutSec = Math.min(ask.timeoutSec ?? jobTimeoutSec, jobTimeoutSec);
    const pending: Pending = known ?? { opId, op, args, timeoutSec, lostMs: 0, waiters: new Map() };
    this.#pending.set(sessionId, pending);
    const outcome = this.#wait(pending, timeoutSec, ask);
    // Send the op if it is new, or if the engine is retrying it after all earlier requests have given up.
    if (pending.waiters.size === 1) this.#sendSoon(sessionId);
    return outcome;
  }

  /** Returns the session's op that is in flight at this gateway, if any. */
  running(sessionId: string): { readonly op: string; readonly opId: string } | undefined {
    return this.#pending.get(sessionId);
  }

  /** How many ops are in flight here. */
  get count(): number {
    return this.#pending.size;
  }

  /** Sends the session's pending op. Call this when the runner has accepted the job or has reconnected. */
  runnerIsReady(sessionId: string): void {
    this.#sendSoon(sessionId);
  }

  /**
   * Records a runner's `op.response`, and passes it to the requests that wait for the op. The caller has already
   * checked the lease's epoch. Returns false if the runner no longer holds the session.
   */
  async answered(
    held: Held,
    { sessionId, payload, resultText }: RunnerMessage & { type: 'op.response' },
  ): Promise<boolean> {
    const { store, clock, limits, jobsInHand, runners, failedOps, health } = this.parts;
    if (held.sessionId !== sessionId || held.state !== 'running') return true;
    // Ignore an answer whose op id PostgreSQL cannot store. No op has such an id, and the failed write would also fail
    // the other writes in the same commit.
    if (UNSTORABLE.test(payload.opId)) return true;
    const pending = this.#pending.get(sessionId);
    const isAwaited = pending?.opId === payload.opId;
    const now = clock.now();
    if (!(await store.sessions.endOp(held.hold, sessionId, payload.opId, now))) return !isAwaited || held.isCancelled;
    held.answered = { opId: payload.opId, progress: held.progress };
    if (pending === undefined || !isAwaited) return true;
    const failure = failureOfOp(pending.op, payload);
    if (failure !== undefined) await health.failed(held.hold, failure);
    // A task's non-zero exit code counts as a failure of the op, although the answer is `ok`.
    if (payload.ok && !(failure !== undefined && isTaskOp(pending.op)))
      await health.opSucceeded(held.hold.jobId, pending.op);
    const runnerKey = runners.ofSession(sessionId)?.connection.welcomed?.identity.key ?? '';
    failedOps.note({ jobId: held.hold.jobId, runnerKey, op: pending.op }, payload, now);
    if (pending.op === 'close' && payload.ok) {
      const due = now + limits.completeAfterCloseMs;
      await store.sessions.close(held.hold, sessionId, now, due);
      runners.closeSession(sessionId);
      jobsInHand.completeIsDue(due);
    }
    const part = payload.ok ? `"result":${resultText}` : `"error":${JSON.stringify(payload.error)}`;
    this.end(sessionId, { kind: 'answered', opId: payload.opId, answerText: `{"ok":${payload.ok},${part}}` });
    return true;
  }

  /** Forgets the session's op, and answers all requests that wait for it with `outcome`. */
  end(sessionId: string, outcome: OpOutcome): void {
    const pending = this.#pending.get(sessionId);
    this.#pending.delete(sessionId);
    for (const resolve of pending?.waiters.keys() ?? []) resolve(outcome);
  }

  /**
   * Ends a session's op with `moved`, so that it is routed again. Does nothing if the runner holds the session here.
   */
  look(sessionId: string): void {
    if (this.parts.runners.ofSession(sessionId) === undefined) this.end(sessionId, { kind: 'moved' });
  }

  /**
   * Checks in the database which gateway serves each pending op whose runner is disconnected. If the session is lost or
   * another gateway serves it, the op ends with `moved`, so that it is routed again.
   * @throws {DatabaseAway}
   */
  async lookForRunners(): Promise<void> {
    const { store, runners, availability } = this.parts;
    const away = [...this.#pending.keys()].filter((sessionId) => runners.ofSession(sessionId) === undefined);
    if (away.length === 0) return;
    const routes = new Map((await store.sessions.routes(away)).map((route) => [route.sessionId, route]));
    for (const sessionId of away) {
      if (routeOf(routes.get(sessionId), store.instance, availability.leasesOverAt).kind !== 'here')
        this.look(sessionId);
    }
  }

  stop(): void {
    for (const sessionId of [...this.#pending.keys()]) this.end(sessionId, { kind: 'lost', reason: 'gateway_stopped' });
  }

  #wait(pending: Pending, timeoutSec: number, { sessionId, signal }: OpAsk): Promise<OpOutcome> {
    const { clock, limits, runners } = this.parts;
    const connection = runners.ofSession(sessionId)?.connection;
    const time = new OpTime(clock);
    if (connection !== undefined) time.follow(connection);
    const allowedMs = timeoutSec * 1000 + limits.opAnswerGraceMs;
    const timeout: OpOutcome = { kind: 'timeout', opId: pending.opId };
    return new Promise((resolve) => {
      const done = (outcome: OpOutcome): void => {
        stopTimer();
        pending.waiters.delete(done);
        resolve(outcome);
      };
      const check = (): void => {
        const leftMs = allowedMs - time.elapsedMs;
        if (leftMs <= 0) done(timeout);
        else stopTimer = clock.at(clock.now() + Math.max(leftMs, RECHECK_MS), check);
      };
      let stopTimer = clock.at(clock.now() + allowedMs, check);
      signal.addEventListener('abort', () => done(timeout), { once: true });
      pending.waiters.set(done, time);
    });
  }

  #sendSoon(sessionId: string): void {
    this.parts.availability.inBackground('op', () => this.#send(sessionId));
  }

  /** Sends the op if its runner is ready. The op's id is stored in the session's row before the op is sent. */
  async #send(sessionId: string): Promise<void> {
    const { runners, store, clock, limits } = this.parts;
    const pending = this.#pending.get(sessionId);
    const inHand = runners.ofSession(sessionId);
    if (pending === undefined || inHand === undefined || inHand.held.state !== 'running') return;
    const { held, connection } = inHand;
    const { opId, op, args, timeoutSec } = pending;
    for (const time of pending.waiters.values()) time.follow(connection);
    if (cannotCross(pending.lostMs, limits.leaseMs)) return this.#abandon(held, sessionId, pending);
    const begun = await store.sessions.beginOp(held.hold, sessionId, opId, clock.now());
    if (begun.kind === 'mine') {
      // Send the op even if the answer to an earlier send has arrived meanwhile. `beginOp` has just marked the op as
      // running again, and no other op of the session can begin until another answer clears that mark.
      const payload = { opId, op, args, timeoutSec };
      connection.send({ type: 'op.request', jobId: held.hold.jobId, sessionId, payload }, (lostMs) => {
        pending.lostMs += lostMs;
      });
    } else if (this.#pending.get(sessionId) === pending) {
      if (begun.kind === 'gone') runners.closeSession(sessionId);
      this.end(sessionId, begun.kind === 'gone' ? { kind: 'moved' } : { kind: 'inFlight', opId: begun.opId });
    }
  }

  /** Fails an op whose request is too large for the runner's slow link. The session stays open. */
  async #abandon(held: Held, sessionId: string, pending: Pending): Promise<void> {
    const { store, clock, limits, log } = this.parts;
    const { opId, args } = pending;
    const isEnded = await store.sessions.endOp(held.hold, sessionId, opId, clock.now());
    if (!isEnded || this.#pending.get(sessionId) !== pending) return;
    const message = slowLineText('request', Buffer.byteLength(args.text), limits.leaseMs);
    log('warn', 'request.abandoned', { jobId: held.hold.jobId, opId, reason: message });
    const error = { code: 'input_too_large', message, retryable: false };
    this.end(sessionId, { kind: 'answered', opId, answerText: JSON.stringify({ ok: false, error }) });
  }
}
