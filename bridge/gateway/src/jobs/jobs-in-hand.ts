/**
 * Notifies runners and waiting requests when a job is assigned to a runner or leaves it: sends offers and cancels, ends
 * the requests that wait for the job's op, and triggers the assignment of further jobs. The database records each
 * change first.
 */
import { advertisedNameOf, CLOSE_CODES, RawJson } from '@reelhost/reelbolt-protocol';
import type { JobTokens, TokenClaims } from '../auth/tokens.js';
import type { Canceller } from '../core/history.js';
import { isTerminal } from '../core/transitions.js';
import type { Health } from '../fleet/health.js';
import type { EndReason, Tally } from '../fleet/tally.js';
import type { Connection } from '../runners/connection.js';
import type { Held, Runners } from '../runners/runners.js';
import type { NewFailure } from '../store/failures.js';
import type { Listed, Resumed } from '../store/links.js';
import { type CancelReason, isHandedBack, type Job, type Moved, type Offered } from '../store/rows.js';
import type { JobWatch } from './job-watch.js';
import type { Ops } from './ops.js';
import { SlowOffers, type SlowOffersParts } from './slow-offers.js';

/** How much longer than the job's timeout its job token is valid (specification: Job token). */
const TOKEN_SPARE_SEC = 300;

type OfferToken = NonNullable<Held['token']>;

interface JobsInHandParts extends SlowOffersParts {
  readonly runners: Runners;
  readonly ops: Ops;
  readonly watch: JobWatch;
  readonly tokens: JobTokens;
  readonly tally: Tally;
  readonly health: Health;
}

export interface CancelRequest {
  readonly by?: Canceller | undefined;
  /** Ends the job as Failed. */
  readonly failure?: NewFailure;
}

export class JobsInHand {
  /**
   * The open offers, ordered by deadline. They share one timer, because nearly all are answered long before it fires.
   */
  #offers: { readonly held: Held; readonly answerBy: number }[] = [];
  readonly #slowOffers: SlowOffers;

  constructor(private readonly parts: JobsInHandParts) {
    this.#slowOffers = new SlowOffers(parts, (jobId, failure) => this.cancel(jobId, { failure }));
  }

  /** Signs the token for the offer of a claimed job. */
  async tokenFor(job: Offered): Promise<OfferToken> {
    const claims = this.#claimsOf(job);
    return { text: await this.parts.tokens.sign(claims), endsAt: claims.exp * 1000 };
  }

  #claimsOf({ id: jobId, sessionId, leaseEpoch: epoch, orgId, timeoutSec }: Offered): TokenClaims {
    const exp = Math.floor(this.parts.clock.now() / 1000) + timeoutSec + TOKEN_SPARE_SEC;
    return { jobId, ...(sessionId === null ? {} : { sessionId }), epoch, orgId, exp };
  }

  /**
   * Signs an offer's token synchronously, so that on SQLite no other event is handled between assigning the job in the
   * database and sending its offer.
   */
  #blockingTokenFor(job: Offered): OfferToken {
    const claims = this.#claimsOf(job);
    return { text: this.parts.tokens.mint(claims), endsAt: claims.exp * 1000 };
  }

  /**
   * Offers an assigned job to its runner by sending `assign`. If that message cannot be sent, the job returns to the
   * queue when the offer expires.
   */
  offer(
    connection: Connection,
    job: Offered,
    link: number,
    token: OfferToken = this.#blockingTokenFor(job),
    taskOp?: string,
  ): void {
    const { clock, limits, runners, tally, log } = this.parts;
    const { id: jobId, leaseEpoch: epoch, timeoutSec } = job;
    const sessionId = job.sessionId ?? undefined;
    if (sessionId === undefined && job.isOneShot === 0) {
      log('warn', 'job.without_session', { jobId, executionId: job.executionId, why: 'its execution has an open one' });
    }
    const held: Held = {
      hold: { jobId, epoch, link },
      sessionId,
      timeoutSec,
      token,
      taskOp,
      state: 'offered',
      leaseEndsAt: job.leaseExpiresAt ?? clock.now(),
      isCancelled: false,
      progress: undefined,
    };
    runners.take(connection, held);
    tally.claims += 1;
    connection.declaredFreeSlots -= 1;
    const jobType = advertisedNameOf(job.jobType, connection.welcomed?.capabilities.jobTypes ?? []) ?? job.jobType;
    connection.send(assignOf({ ...job, jobType }, token.text), (lostMs) => {
      if (connection.welcomed !== undefined) this.#slowOffers.interrupted(jobId, connection.welcomed.identity, lostMs);
    });
    const answerBy = job.answerBy ?? clock.now();
    // Give an offer with a large spec its own timer. Its deadline is later, so in the queue of the shared timer it
    // would delay the offers behind it.
    if (answerBy > clock.now() + limits.acceptWithinMs) return this.#atDeadline(answerBy);
    this.#offers.push({ held, answerBy });
    if (this.#offers.length === 1) this.#awaitFirst();
  }

  #awaitFirst(): void {
    const { clock, runners } = this.parts;
    const [first] = this.#offers;
    if (first === undefined) return;
    clock.at(first.answerBy, () => {
      const isOpen = ({ held }: { held: Held }): boolean =>
        held.state === 'offered' && runners.ofJob(held.hold.jobId)?.held === held;
      const open = this.#offers.filter(isOpen);
      this.#offers = open.filter(({ answerBy }) => answerBy > clock.now());
      if (this.#offers.length < open.length) this.passDeadlines();
      this.#awaitFirst();
    });
  }

  /**
   * Moves a job to its runner's new connection. A job that was only offered counts as accepted, because the runner has
   * listed it in its hello.
   */
  resume(connection: Connection, job: Resumed, link: number): void {
    const held = resumedHold(job, link, this.parts.clock.now());
    this.parts.runners.take(connection, held);
    if (job.cancelReason !== null) this.tellCancelled(job.id, job.cancelReason, job.cancelDeadline);
    else if (held.sessionId !== undefined) this.parts.ops.runnerIsReady(held.sessionId);
  }

  /** Tells a runner to stop a job that its hello lists but that it no longer holds. Also ends an expired lease. */
  async refuse(connection: Connection, { jobId, leaseEpoch }: Listed): Promise<void> {
    const { store, clock, availability } = this.parts;
    const job = await store.jobs.read(jobId);
    const reason = job?.leaseEpoch === leaseEpoch ? job.cancelReason : null;
    this.sendCancel(connection, jobId, reason ?? 'lease_lost');
    if (isOverdue(job, availability.leasesOverAt)) this.left(await store.jobs.expire(jobId, clock.now()));
  }

  /** Cancels a job, wherever its runner is connected. */
  async cancel(jobId: string, { by, failure }: CancelRequest): Promise<Job | undefined> {
    const { store, clock, limits, tally, watch } = this.parts;
    const now = clock.now();
    const why = failure === undefined ? 'cancelled' : 'failed';
    const cause = { reason: 'user', why, by, deadline: now + limits.cancelGraceMs } as const;
    const job = await store.jobs.cancel(jobId, cause, now, failure);
    if (job === undefined) return undefined;
    if (isTerminal(job.state)) {
      if (job.finishedAt === now) tally.moved(job.state, failureClassOf(job));
      watch.changed(jobId);
    } else this.tellCancelled(jobId, job.cancelReason ?? cause.reason, job.cancelDeadline);
    return job;
  }

  /**
   * Sends the job's runner one `cancel`, and answers the requests that wait for the job's current op with `cancelled`.
   * If the runner is connected to another replica, that replica does this.
   */
  tellCancelled(jobId: string, reason: CancelReason, deadline: number | null): void {
    this.#atDeadline(deadline ?? this.parts.clock.now());
    const inHand = this.parts.runners.ofJob(jobId);
    if (inHand === undefined || inHand.held.isCancelled) return;
    inHand.held.isCancelled = true;
    this.sendCancel(inHand.connection, jobId, reason);
    const { sessionId } = inHand.held;
    if (sessionId === undefined) return;
    this.parts.runners.closeSession(sessionId);
    this.parts.ops.end(sessionId, { kind: 'cancelled' });
  }

  sendCancel(connection: Connection, jobId: string, reason: CancelReason): void {
    const graceSec = Math.ceil(this.parts.limits.cancelGraceMs / 1000);
    connection.send({ type: 'cancel', jobId, payload: { reason, graceSec } });
  }

  /**
   * Updates runners, waiting requests and counters for jobs that have ended or returned to the queue. With `tell`, each
   * job's connected runner gets a `cancel` with `tell` as its reason. `reason` replaces the stored failure class in the
   * metrics.
   */
  left(moved: readonly Moved[], tell?: CancelReason, reason?: EndReason): void {
    const { runners, ops, watch, assigner, clock, limits, log, tally, health, availability } = this.parts;
    for (const job of moved) {
      const { id, state, lane } = job;
      log('info', 'job.moved', { jobId: id, to: state });
      tally.moved(state, reason ?? failureClassOf(job));
      if (state === 'Succeeded' && health.isAffectedBy(job)) {
        availability.inBackground('health', () => health.jobSucceeded(job).then(() => assigner.assign()));
      }
      const inHand = runners.drop(id);
      if (inHand !== undefined) {
        const { connection, held } = inHand;
        if (state === 'Queued') connection.spare(id, clock.now() + limits.rejectCooldownMs);
        if (tell !== undefined && !held.isCancelled) this.sendCancel(connection, id, tell);
        if (held.sessionId !== undefined) ops.look(held.sessionId);
        // Make the runner available for new jobs now. A runner that sends no `complete` after the `close` op has
        // already reported the slot as free.
        if (connection.freeSlots > 0) runners.free.add(connection);
      }
      watch.changed(id);
      if (state === 'Queued') assigner.waits(lane);
    }
    if (moved.length > 0) void assigner.assign();
  }

  /** Forgets a job that this connection no longer holds according to the database. */
  lose(connection: Connection, jobId: string): void {
    const sessionId = this.parts.runners.drop(jobId, connection)?.held.sessionId;
    if (sessionId !== undefined) this.parts.ops.look(sessionId);
  }

  /** Ends the leases of a revoked device, sends `bye` and closes its connection (specification: Revocation). */
  async revoke(runnerKey: string): Promise<void> {
    const { store, runners, clock } = this.parts;
    this.left(await store.jobs.expireAllOf(runnerKey, clock.now()), 'revoked');
    runners.ofKey(runnerKey)?.close(CLOSE_CODES.unauthenticated, 'device revoked', 'device revoked');
  }

  /**
   * Ends or requeues, in the background, the jobs whose runner has missed a deadline: for accepting an offer, for
   * answering a `cancel`, or for sending `complete` after the `close` op.
   */
  passDeadlines(): void {
    const { availability, store, clock } = this.parts;
    availability.inBackground('deadlines', async () => this.left(await store.jobs.passDeadlines(clock.now())));
  }

  /** Schedules the end of a job whose session is closed, in case the runner sends no `complete` by this time. */
  completeIsDue(at: number): void {
    this.#atDeadline(at);
  }

  #atDeadline(at: number): void {
    this.parts.clock.at(at, () => this.passDeadlines());
  }
}

/** Builds the record of a job that is resumed on the connection with the number `link`. */
export function resumedHold(job: Resumed, link: number, now: number): Held {
  return {
    hold: { jobId: job.id, epoch: job.leaseEpoch, link },
    sessionId: job.sessionId ?? undefined,
    timeoutSec: job.timeoutSec,
    token: undefined,
    state: 'running',
    leaseEndsAt: job.leaseExpiresAt ?? now,
    isCancelled: false,
    progress: undefined,
  };
}

function failureClassOf({ failure }: Moved): EndReason | undefined {
  if (isHandedBack(failure)) return 'owner';
  return failure == null ? undefined : (JSON.parse(failure) as { class: EndReason }).class;
}

/** Whether a lease is over, but the job has not ended yet. */
export function isOverdue(job: Job | undefined, now: number): boolean {
  return job !== undefined && job.leaseExpiresAt !== null && job.leaseExpiresAt <= now;
}

/** Builds a job's `assign` message. */
export function assignOf(
  job: Omit<Offered, 'leaseExpiresAt' | 'answerBy' | 'sessionId'>,
  jobToken: string,
): Parameters<Connection['send']>[0] {
  return {
    type: 'assign',
    jobId: job.id,
    payload: {
      jobType: job.jobType,
      leaseEpoch: job.leaseEpoch,
      jobToken,
      attempt: job.attempt + 1,
      timeoutSec: job.timeoutSec,
      limits: { maxOutputBytes: job.maxOutputBytes, idleTimeoutSec: job.idleTimeoutSec },
      requires: JSON.parse(job.requires),
      spec: new RawJson(job.spec),
      orgId: job.orgId,
      display: { executionId: job.executionId, ...(job.name && { jobName: job.name }) },
    },
  };
}
