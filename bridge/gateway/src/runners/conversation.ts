/**
 * Handles the messages of a welcomed runner. Messages about the runner itself (heartbeat, ready, drain, bye) are
 * trusted. Messages about a job are fenced first: with a stale epoch, an invalid token or another runner's job they
 * change nothing, and the runner is told to stop (specification: Fencing). That check uses in-memory state, which may
 * be stale, so each database write checks the epoch and the lease again (`GUARD` in `store/rows.ts`).
 */
import { safeLine } from '@reelhost/daemon/log/log-output';
import { CLOSE_CODES, type RunnerMessage, readInbound } from '@reelhost/reelbolt-protocol';
import { faultOf } from '@reelhost/reelbolt-protocol/faults';
import type { JobTokens } from '../auth/tokens.js';
import type { Context } from '../context.js';
import { short } from '../core/fleet.js';
import { isTerminal, type JobEvent } from '../core/transitions.js';
import { redacted, storable } from '../fleet/failure-text.js';
import type { Health } from '../fleet/health.js';
import type { Assigner } from '../jobs/assigner.js';
import type { JobWatch } from '../jobs/job-watch.js';
import { isOverdue, type JobsInHand } from '../jobs/jobs-in-hand.js';
import type { Ops } from '../jobs/ops.js';
import type { Renewals } from '../jobs/renewals.js';
import type { Availability } from '../store/availability.js';
import { DatabaseAway } from '../store/database.js';
import type { Ending } from '../store/jobs.js';
import type { Moved } from '../store/rows.js';
import type { Connection, FromRunner } from './connection.js';
import { drainOf } from './drain.js';
import type { Held, Runners } from './runners.js';

type Heartbeat = Extract<RunnerMessage, { readonly type: 'heartbeat' }>['payload'];

/** A message about a job. All of them carry the epoch and the token. */
type Fenced = Extract<RunnerMessage, { readonly payload: { readonly jobToken: string } }>;

/**
 * How many jobs beyond its number of slots a runner may list as running in a hello or heartbeat. It may not know yet
 * that some of them have ended.
 */
export const SPARE_JOBS = 100;

/** The maximum stored length of the result, and of the metrics, that a runner reports for a job. */
const LONGEST_CLAIM = 65_536;
const LONGEST_REASON = 4_096;

/**
 * The gateway stops handling a runner's messages while this many of its job messages, or this many of its heartbeats,
 * are waiting for the database.
 */
const MOST_LATE = 64;

interface ConversationParts extends Context {
  readonly runners: Runners;
  readonly availability: Availability;
  readonly assigner: Assigner;
  readonly ops: Ops;
  readonly jobsInHand: JobsInHand;
  readonly renewals: Renewals;
  readonly tokens: JobTokens;
  readonly health: Health;
  readonly watch: JobWatch;
}

export class Conversation {
  constructor(private readonly parts: ConversationParts) {}

  /** Handles one message. Returns a promise if the connection's next message must wait, and otherwise undefined. */
  hear(connection: Connection, text: Buffer): Promise<void> | undefined {
    const inbound = readInbound(text, 'runnerToGateway');
    if (inbound.kind === 'ignored') return undefined;
    if (inbound.kind === 'malformed') {
      this.#refuseMalformed(connection, inbound);
      return undefined;
    }
    const { message } = inbound;
    if (connection.saidBye) return undefined;
    switch (message.type) {
      case 'hello':
        connection.close(CLOSE_CODES.badHello, 'a second hello');
        return undefined;
      case 'heartbeat':
        return this.#heartbeat(connection, message.payload);
      case 'ready': {
        const { freeSlots, blockedOps } = message.payload;
        const isUnblocked = connection.blockedOps?.some((op) => !blockedOps?.includes(op));
        connection.blockedOps = blockedOps;
        this.#declare(connection, freeSlots);
        if (isUnblocked === true) void this.parts.assigner.assign();
        return undefined;
      }
      case 'drain':
        connection.isDraining = true;
        connection.drain = drainOf(message.payload, this.parts.clock.now());
        this.parts.log('info', 'runner.draining', { connection: connection.id, reason: message.payload.reason });
        return undefined;
      case 'bye':
        connection.saidBye = true;
        return undefined;
      // Ignore the model relay's responses, because this gateway never sends an `llm.request`.
      case 'llm.response.start':
      case 'llm.response.chunk':
      case 'llm.response.end':
      case 'llm.error':
        return undefined;
      default:
        return this.#inOrder(connection, message, text);
    }
  }

  #refuseMalformed(connection: Connection, found: FromRunner & { kind: 'malformed' }): void {
    const { type, jobId, closeCode, reason, detail, field } = found;
    const isNoMessage = ['not_utf8', 'not_json', 'not_object', 'bad_envelope'].includes(reason);
    if (closeCode !== undefined || isNoMessage || type === 'hello') {
      connection.close(closeCode ?? CLOSE_CODES.badHello, detail);
      return;
    }
    this.parts.log('warn', 'message.refused', { connection: connection.id, type, detail });
    // A message without its epoch or token cannot be fenced, so it is refused like a stale one.
    const lacksFence = field === 'leaseEpoch' || field === 'jobToken';
    if (lacksFence && jobId !== undefined) this.parts.jobsInHand.sendCancel(connection, jobId, 'lease_lost');
  }

  /**
   * Answers a heartbeat once its leases are renewed and all earlier heartbeats are answered. The answer acknowledges
   * the runner's earlier messages, which the runner then forgets.
   *
   * During a database outage, a job's `complete` or `fail` may not be stored yet. If the heartbeat lists all such jobs
   * in `ended`, it is answered anyway, and the answer's `unsettled` tells the runner to keep those messages. Otherwise
   * the answer waits until they are stored, and the runner loses its other jobs if that takes too long.
   */
  #heartbeat(connection: Connection, beat: Heartbeat): Promise<void> | undefined {
    const { clock, renewals } = this.parts;
    const { freeSlots, running, ended = [] } = beat;
    const isKept = (ofEnd: string): boolean => ended.some(({ jobId }) => jobId === ofEnd);
    if (!connection.lateEnds.every(isKept)) return connection.reports.then(() => this.#heartbeat(connection, beat));
    const slots = connection.welcomed?.capabilities.slots ?? 0;
    if (running.length > slots + SPARE_JOBS) {
      connection.close(CLOSE_CODES.badHello, 'more jobs than slots');
      return undefined;
    }
    const unsettled = [...connection.lateEnds];
    const listed = running.map(({ jobId, leaseEpoch }) => {
      const held = connection.held.get(jobId);
      const isHeld = held !== undefined && held.hold.epoch === leaseEpoch && held.leaseEndsAt > clock.now();
      return { jobId, held: isHeld ? held : undefined };
    });
    renewals.answer(
      connection,
      [...listed, ...unsettled.map((jobId) => ({ held: connection.held.get(jobId) }))].flatMap(
        ({ held }) => held ?? [],
      ),
      (isRenewed) => {
        const leases = listed.map(({ jobId, held }) => ({ jobId, ok: held !== undefined && isRenewed(held) }));
        const serverTime = new Date(clock.now()).toISOString();
        const more = unsettled.length === 0 ? {} : { unsettled };
        connection.send({ type: 'heartbeat', payload: { serverTime, leases, ...more } });
      },
    );
    this.#declare(connection, freeSlots);
    return connection.lateAnswers < MOST_LATE ? undefined : connection.answers;
  }

  /** Records the runner's free slots, minus the unanswered offers, which the runner has not counted yet. */
  #declare(connection: Connection, freeSlots: number): void {
    const before = connection.freeSlots;
    let offered = 0;
    for (const { state } of connection.held.values()) if (state === 'offered') offered += 1;
    connection.declaredFreeSlots = freeSlots - offered;
    const now = connection.freeSlots;
    if (now > 0) this.parts.runners.free.add(connection);
    if (now > before) void this.parts.assigner.assign();
  }

  async #inOrder(connection: Connection, message: Fenced, text: Buffer): Promise<void> {
    const isProgress = message.type === 'progress';
    if (isProgress || connection.late.length === 0) {
      try {
        await this.#aboutJob(connection, message);
        return;
      } catch (cause) {
        if (!(cause instanceof DatabaseAway)) throw cause;
        void this.parts.availability.note(cause);
        if (isProgress) return;
      }
    }
    // Return the promise without awaiting it, so that the parsed message can be garbage-collected.
    return this.#later(connection, text, message.type === 'complete' || message.type === 'fail' ? message.jobId : '');
  }

  /**
   * Queues a job message until the database is available. Job messages keep their order, but heartbeats overtake them,
   * so that the runner's other jobs continue. `endOf` is the id of the job that the message ends, or empty. Only
   * `connection.late` retains the text, so it is freed when the connection ends.
   */
  #later(connection: Connection, text: Buffer, endOf: string): Promise<void> {
    const { availability, log } = this.parts;
    connection.late.push(text);
    if (endOf !== '') connection.lateEnds = [...connection.lateEnds, endOf];
    connection.keep(text.length);
    connection.reports = connection.reports
      .then(() =>
        availability.patiently(
          () => this.#firstOfLate(connection),
          () => !connection.isOver,
        ),
      )
      .catch((cause: unknown) => {
        log('error', 'message.failed', { connection: connection.id, error: String(cause) });
        connection.close(1011, 'the gateway failed');
      })
      .then(() => {
        connection.lateEnds = connection.lateEnds.filter((jobId) => jobId !== endOf);
        connection.letGo(connection.late.shift()?.length ?? 0);
      });
    return connection.late.length >= MOST_LATE ? connection.reports : Promise.resolve();
  }

  async #firstOfLate(connection: Connection): Promise<void> {
    const inbound = readInbound(connection.late[0] ?? '', 'runnerToGateway');
    if (inbound.kind === 'message') await this.#aboutJob(connection, inbound.message as Fenced);
  }

  async #aboutJob(connection: Connection, message: Fenced): Promise<void> {
    const { tokens, clock } = this.parts;
    const { jobId, payload } = message;
    const now = clock.now();
    const held = connection.held.get(jobId);
    const isHeld = held !== undefined && held.hold.epoch === payload.leaseEpoch && held.leaseEndsAt > now;
    const own = isHeld ? held.token : undefined;
    const isOwn = own !== undefined && own.endsAt > now && tokens.isSame(payload.jobToken, own.text);
    const flaw = isOwn ? undefined : await tokens.verify(payload.jobToken, { jobId, epoch: payload.leaseEpoch, now });
    if (flaw !== undefined || !isHeld || !(await this.#obey(connection, held, message))) {
      await this.#fence(connection, message, flaw);
    }
  }

  /** Applies a job message. Returns false if the runner no longer holds the job according to the database. */
  async #obey(connection: Connection, held: Held, message: Fenced): Promise<boolean> {
    const { store, clock, ops, jobsInHand, health, watch } = this.parts;
    switch (message.type) {
      case 'accept': {
        connection.requestAnswered(held);
        if (held.state === 'running') return true;
        if (!(await store.jobs.accept(held.hold, clock.now()))) return false;
        held.state = 'running';
        watch.started(message.jobId);
        if (held.sessionId !== undefined) ops.runnerIsReady(held.sessionId);
        return true;
      }
      case 'progress': {
        const { stage, percent, detail, opId } = message.payload;
        const at = new Date(clock.now()).toISOString();
        held.progress = JSON.stringify({
          stage,
          percent,
          detail: detail && safeLine(detail.slice(0, 1_000)),
          opId,
          at,
        });
        return true;
      }
      case 'op.response':
        connection.requestAnswered(held, message.payload.opId);
        return await ops.answered(held, message);
      case 'reject': {
        connection.requestAnswered(held);
        if (held.state === 'running') return true;
        this.parts.log('info', 'job.rejected', { jobId: message.jobId, reason: message.payload.reason });
        const moved = await store.jobs.settle(held.hold, 'rejected', clock.now());
        if (moved !== undefined) jobsInHand.left([moved]);
        return moved !== undefined;
      }
      case 'complete':
      case 'fail': {
        if (message.type === 'fail' && held.state === 'running' && !held.isCancelled) {
          const { payload } = message;
          const fault = payload.class === 'input' ? 'input' : faultOf(payload);
          await health.failed(held.hold, storable({ ...payload, op: '', fault, log: null }));
        }
        const { event, ending } = endOf(message);
        const moved: Moved | undefined = await store.jobs.settle(held.hold, event, clock.now(), ending);
        if (moved !== undefined) jobsInHand.left([moved]);
        // Ignore a `complete` or `fail` for a job that the runner has not accepted, and leave its offer open.
        return moved !== undefined || (held.state === 'offered' && connection.held.get(message.jobId) === held);
      }
    }
  }

  async #fence(connection: Connection, message: Fenced, flaw: string | undefined): Promise<void> {
    const { store, clock, log, jobsInHand, availability } = this.parts;
    const { jobId, type, payload } = message;
    const job = await store.jobs.read(jobId);
    // Expire an overdue lease here, because the periodic reaper may not have run yet. No message may settle a job whose
    // lease has expired.
    const expired = isOverdue(job, availability.leasesOverAt) ? await store.jobs.expire(jobId, clock.now()) : [];
    jobsInHand.left(expired);
    log('info', 'message.fenced', { jobId, type, why: flaw ?? `the job is ${job?.state ?? 'unknown'}` });
    if (flaw === undefined) jobsInHand.lose(connection, jobId);
    // Send no cancel in reply to a `complete` with the outcome `cancelled`. The runner has already stopped the job, and
    // would only send the same message again.
    if (type === 'complete' && payload.outcome === 'cancelled') return;
    // Send no cancel if the job has already ended under this epoch, because a runner may send `complete` or `fail`
    // twice.
    const isOver = job !== undefined && isTerminal(job.state) && job.leaseEpoch === payload.leaseEpoch;
    if (expired.length > 0 || flaw !== undefined || !isOver) jobsInHand.sendCancel(connection, jobId, 'lease_lost');
  }
}

/**
 * Serializes a runner's result or metrics. An oversized value is replaced by a short note, because it would stay in the
 * database for months.
 */
function claimText(claim: object | undefined): string | undefined {
  const text = JSON.stringify(claim);
  if (text === undefined || text.length <= LONGEST_CLAIM) return text;
  return JSON.stringify({ omitted: `it had ${text.length} characters, and ${LONGEST_CLAIM} are kept` });
}

/**
 * Maps a runner's `complete` or `fail` to a job event. A runner's failure is never stored with the class `platform`
 * (specification: Error and failure classes).
 */
function endOf(message: Extract<Fenced, { type: 'complete' | 'fail' }>): {
  event: JobEvent;
  ending: Ending;
} {
  if (message.type === 'complete') {
    const { outcome, result, metrics } = message.payload;
    const ending = { result: claimText(result), metrics: claimText(metrics) };
    if (outcome === 'cancelled') return { event: 'completedCancelled', ending };
    if (outcome === 'succeeded') return { event: 'completedSucceeded', ending };
    // An unknown outcome, which a later version may send, counts as a failure.
    const failure = JSON.stringify({
      class: 'runner',
      code: 'unknown_outcome',
      message: `the runner ended the job as ${outcome}, which this gateway does not know`,
      retryable: false,
    });
    return { event: 'failed', ending: { ...ending, failure } };
  }
  const { class: claimed, code, message: text, retryable } = message.payload;
  const isInput = claimed === 'input';
  const reason = isInput ? 'input' : 'runner';
  const failure = JSON.stringify({
    class: reason,
    claimedClass: claimed,
    code,
    // Redact the message before it is stored and shown, because it may contain the URL of a file.
    message: short(redacted(text), LONGEST_REASON),
    retryable: retryable && !isInput,
  });
  return { event: 'failed', ending: { failure } };
}
