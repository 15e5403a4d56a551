/**
 * Carries out effects at the broker, with a session per remote job and a durable job per op. Effects are idempotent, so
 * all unfinished ones are repeated after a reconnect. A broker that accepts connections but does not answer is reported
 * as unresponsive (`brokerWedged`) within seconds.
 *
 * On each connection, this module subscribes to the broker's list of executors, closes this bridge's sessions that no
 * current job uses, and then reports the broker as connected.
 */
import type { EventLog } from '@reelhost/daemon/log/bounded-log';
import { redactLine } from '@reelhost/protocol';
import { BrokerClient, BrokerError, type JobHandle, RawJson, submissionJobId } from '@reelhost/sdk';
import type { OpOutcome, OpRef, WorkEffect, WorkEvent } from '../core/work.js';
import { type BrokerHealth, type Inspected, probeBroker, sweepSessions } from './broker-health.js';
import {
  codeOf,
  earlierSubmissionIdOf,
  LOST,
  outcomeOf,
  recalledOutcome,
  submissionIdOf,
  TRANSIENT_CODES,
  USED_ID_CODES,
  within,
} from './broker-replies.js';
import { HoldKeeper } from './hold-keeper.js';
import { TaskFollower } from './task-follower.js';

const PROBE_EVERY_MS = 3_000;
/** Pause before a timed-out request is repeated. */
const RETRY_MS = 1_000;
/**
 * `session_busy` means that the previous op is still stopping. The enqueue is then retried at this interval, for at
 * most `BUSY_LIMIT_MS`.
 */
const BUSY_RETRY_MS = 50;
const BUSY_LIMIT_MS = 10_000;
/** The bridge's requests are small, so a broker that takes longer than this counts as unresponsive. */
const REQUEST_TIMEOUT_MS = 15_000;
/** The longest wait for leftover sessions to close. The wait delays all work, because the link is not ready yet. */
const SWEEP_TIMEOUT_MS = 10_000;

export type BrokerLinkOptions = {
  readonly socketPath: string | undefined;
  /** Labels this bridge's sessions and ops at the broker. The value survives a restart, and is unique to the bridge. */
  readonly owner: string;
  /**
   * The owner label that release 0.1.0 (d1403b0) gave this bridge's sessions. After an upgrade, the bridge treats
   * sessions with that label as its own.
   */
  readonly earlierOwner: string;
  readonly version: string;
  readonly queue: string;
  readonly emit: (event: WorkEvent) => void;
  readonly log: EventLog;
  readonly ownsSession: (localId: string) => boolean;
};

/** Returns a map key for an op. It is cheaper than the job id, which needs a hash. */
function keyOf({ localId, opId }: OpRef): string {
  return `${localId}|${opId}`;
}

type EnqueueEffect = Extract<WorkEffect, { kind: 'enqueueOp' }>;

export class BrokerLink {
  #client: BrokerClient | null = null;
  #isStopped = false;
  #isReady = false;
  #isWedged = false;
  #isHostTaken = false;
  #lowSpace: number | null = null;
  #probing: Promise<BrokerHealth> | null = null;
  #timer: NodeJS.Timeout | null = null;
  /** The ops that wait for their outcome, each with a token that identifies its newest enqueue. */
  readonly #awaited = new Map<string, symbol>();
  /**
   * Maps a session's id to a promise for its pending `enqueue` request, which `#recall` awaits before it looks up an
   * op. The promise resolves when the broker replies. If the op had already ended, it resolves only after the outcome
   * has been emitted.
   */
  readonly #enqueuing = new Map<string, Promise<void>>();
  /** The open sessions that a bridge of release 0.1.0 created, and labelled with `earlierOwner`. */
  readonly #inherited = new Set<string>();
  readonly #owners: readonly unknown[];
  readonly #tasks: TaskFollower;
  readonly #hold: HoldKeeper;

  constructor(private readonly options: BrokerLinkOptions) {
    this.#owners = [options.owner, options.earlierOwner];
    this.#tasks = new TaskFollower(options.queue, options.emit);
    this.#hold = new HoldKeeper(options.emit);
  }

  /** Connects, however long that takes. */
  start(): void {
    void this.#connect();
    this.#timer = setInterval(() => void this.#probe(), PROBE_EVERY_MS);
  }

  /** Disconnects, and stops reporting the outcomes of ops. Jobs and sessions at the broker stay as they are. */
  async stop(): Promise<void> {
    this.#isStopped = true;
    if (this.#timer !== null) clearInterval(this.#timer);
    this.#awaited.clear();
    await this.#client?.close();
  }

  /**
   * Starts one effect and returns at once. Any result is emitted later as an event, but `releaseHold` and `cancelOp`
   * have none. An effect may also be dropped without an event while the broker is unavailable.
   */
  perform(effect: WorkEffect): void {
    switch (effect.kind) {
      case 'takeHold':
        return void this.#hold.take(this.#client, effect.ticket, effect.request);
      case 'releaseHold':
        return this.#hold.release(this.#client);
      case 'followTask':
        if (this.#client !== null) void this.#tasks.follow(this.#client, effect.id, effect.request);
        return;
      case 'cancelTask':
        if (this.#client !== null) this.#tasks.cancel(this.#client, effect.id);
        return;
      case 'probeHost':
        return void probeBroker(this.#client).then(({ isHostBusy = true }) =>
          this.options.emit({ kind: 'hostProbed', isBusy: isHostBusy }),
        );
      case 'probeBroker':
        return void this.#probe().then((alive) => {
          const { jobId, epoch } = effect;
          this.options.emit({ kind: 'brokerProbed', jobId, epoch, alive });
        });
      case 'openSession':
        return void this.#openSession(effect);
      case 'closeSession':
        return void this.#closeSession(effect.localId, effect.graceMs, effect.reason);
      case 'enqueueOp':
        return this.#enqueueSerially(effect);
      case 'cancelOp':
        this.#awaited.delete(keyOf(effect.ref));
        this.#client?.cancel(submissionJobId(this.#submissionId(effect.ref))).catch(() => undefined);
        return;
      case 'recallOp':
        return void this.#recall(effect);
    }
  }

  #submissionId(ref: OpRef): string {
    return this.#inherited.has(ref.localId) ? earlierSubmissionIdOf(ref) : submissionIdOf(this.options.owner, ref);
  }

  async #connect(): Promise<void> {
    while (!this.#isStopped) {
      try {
        const client = await BrokerClient.connect({
          socketPath: this.options.socketPath,
          runtimeId: `bridge-${process.pid}`,
          software: `reelhost-bridge/${this.options.version}`,
          connectTimeoutMs: Number.POSITIVE_INFINITY,
          requestTimeoutMs: REQUEST_TIMEOUT_MS,
          onEvent: (event) => this.#onEvent(event),
        });
        this.#client = client;
        if (this.#isStopped) {
          await client.close();
          return;
        }
        void this.#onConnected(client);
        for await (const runtimes of client.watchRegistry()) {
          this.options.emit({ kind: 'runtimesChanged', runtimes });
        }
      } catch (error) {
        this.options.log('error', 'broker.refused', { code: codeOf(error) });
      }
      this.#onDisconnected();
      if (!this.#isStopped) await new Promise((resolve) => setTimeout(resolve, PROBE_EVERY_MS));
    }
  }

  #onEvent(event: string): void {
    if (event === 'client.disconnected') this.#onDisconnected();
    // `#client` is still null at the first connection, for which `#connect` calls `#onConnected` itself.
    if (event === 'client.connected' && this.#client !== null) void this.#onConnected(this.#client);
  }

  async #onConnected(client: BrokerClient): Promise<void> {
    try {
      const { ownsSession, log } = this.options;
      const swept = await within(sweepSessions(client, this.#owners, ownsSession), SWEEP_TIMEOUT_MS);
      if (swept > 0) log('info', 'sessions.swept', { count: swept });
    } catch (error) {
      this.options.log('warn', 'sweep.failed', { code: codeOf(error) });
    }
    if (!client.isConnected) return;
    this.#isReady = true;
    this.options.emit({ kind: 'brokerConnected' });
  }

  #onDisconnected(): void {
    this.#isReady = false;
    this.options.emit({ kind: 'brokerLost' });
  }

  /**
   * Checks the broker's health, and returns whether it can take work. Any change of health is emitted as an event, so
   * that the bridge stops announcing free slots when the broker fails, and notices when it recovers.
   */
  async #probe(): Promise<boolean> {
    // Concurrent callers share one probe.
    this.#probing ??= probeBroker(this.#client).finally(() => {
      this.#probing = null;
    });
    const { state, lowSpace, isHostTaken } = await this.#probing;
    if (isHostTaken !== undefined && isHostTaken !== this.#isHostTaken) {
      this.#isHostTaken = isHostTaken;
      this.options.emit({ kind: 'hostChanged', isHostTaken });
    }
    if (state !== 'silent' && lowSpace !== this.#lowSpace) {
      this.#lowSpace = lowSpace;
      this.options.emit({ kind: 'spaceChanged', lowSpace });
    }
    // Emit `brokerWedged` when a ready broker stops working. Emit it again if an unresponsive broker turns out to have
    // a full disk, because jobs wait less long for such a broker.
    if (this.#isReady ? state !== 'alive' : this.#isWedged && state === 'full') {
      this.#isReady = false;
      this.#isWedged = state === 'silent';
      this.options.emit({ kind: 'brokerWedged', isFull: state === 'full' });
    }
    if (state === 'alive' && !this.#isReady && this.#client !== null) void this.#onConnected(this.#client);
    return state === 'alive';
  }

  async #openSession(effect: Extract<WorkEffect, { kind: 'openSession' }>): Promise<void> {
    const { ref, task, names } = effect;
    const { jobId, epoch, localId } = ref;
    const refuse = (why: 'used' | 'lost' | 'full', message: string): void =>
      this.options.emit({ kind: 'sessionRefused', ref, why, message });
    const client = this.#client;
    if (client === null) return;
    const labels = { remote: 'gateway', jobId, epoch: String(epoch), ...names };
    const openAs = (owner: string): ReturnType<BrokerClient['openSession']> =>
      client.openSession({ sessionId: localId, task, labels: { owner, ...labels } });
    try {
      const { owner, earlierOwner } = this.options;
      const session = await openAs(owner).catch((error: unknown) => {
        if (codeOf(error) !== 'session_conflict') throw error;
        return openAs(earlierOwner);
      });
      if (session.labels['jobId'] === jobId && session.labels['epoch'] === String(epoch)) {
        if (session.labels['owner'] === earlierOwner) this.#inherited.add(localId);
        this.options.emit({ kind: 'sessionOpened', ref, dir: session.dir });
        return;
      }
      refuse('used', 'the session belongs to an earlier assignment');
    } catch (error) {
      const code = codeOf(error);
      if (TRANSIENT_CODES.has(code)) this.#retrySoon(() => this.#openSession(effect));
      else if (code === 'disk_full') refuse('full', 'the disk of the runner is full');
      else if (USED_ID_CODES.has(code)) refuse('used', code);
      else refuse('lost', `the broker does not open the session (${code})`);
    }
  }

  async #closeSession(localId: string, graceMs: number, reason?: string): Promise<void> {
    if (this.#client === null) return;
    let gone = false;
    try {
      const { data } = await this.#client.inspect('session', { id: localId });
      // Leave the session open if it belongs to another bridge, and report it as gone, because this bridge has nothing
      // to close.
      gone =
        !this.#owners.includes((data as Inspected)?.labels?.owner) ||
        (await this.#client.closeSession(localId, { graceMs, reason })).stopped;
    } catch (error) {
      gone = codeOf(error) === 'session_not_found';
    }
    if (gone) this.#inherited.delete(localId);
    this.options.emit({ kind: 'sessionClosed', localId, gone });
  }

  /** Looks up an op's outcome at the broker. If the lookup fails, the op is reported as unknown. */
  async #recall({ ref }: Extract<WorkEffect, { kind: 'recallOp' }>): Promise<void> {
    let outcome: OpOutcome | null = null;
    await this.#enqueuing.get(ref.localId);
    try {
      outcome = await recalledOutcome(this.#client, submissionJobId(this.#submissionId(ref)));
    } catch (error) {
      this.options.log('warn', 'op.recall_failed', { jobId: ref.jobId, opId: ref.opId, code: codeOf(error) });
    }
    this.options.emit({ kind: 'opRecalled', ref, outcome });
  }

  #enqueueSerially(effect: EnqueueEffect): void {
    const { localId } = effect.ref;
    const done = new Promise<void>((resolve) => void this.#enqueue(effect, resolve).finally(resolve)).then(() => {
      if (this.#enqueuing.get(localId) === done) this.#enqueuing.delete(localId);
    });
    this.#enqueuing.set(localId, done);
  }

  /**
   * Submits an op to the broker, and emits its outcome.
   * @param taken called when the broker has accepted the op, unless the op had already ended
   */
  async #enqueue(effect: EnqueueEffect, taken: () => void, busyFor = 0): Promise<void> {
    const { ref, task, argsText, timeoutMs, secrets } = effect;
    if (this.#client === null) return;
    const key = keyOf(ref);
    const token = Symbol(key);
    this.#awaited.set(key, token);
    const settle = (outcome: OpOutcome, conflict: boolean): void => {
      if (this.#awaited.get(key) !== token) return;
      this.#awaited.delete(key);
      this.options.emit({ kind: 'opSettled', ref, outcome, conflict });
    };
    const fail = (code: string, message: string, retryable: boolean): void =>
      settle({ ok: false, code, message, retryable }, false);
    let handle: JobHandle;
    try {
      handle = await this.#client.enqueue({
        task,
        args: new RawJson(argsText),
        sessionId: ref.localId,
        submissionId: this.#submissionId(ref),
        timeoutMs,
        queue: this.options.queue,
        secrets: Object.keys(secrets).length === 0 ? undefined : secrets,
      });
    } catch (error) {
      const code = codeOf(error);
      const isStopping = code === 'session_busy' && busyFor < BUSY_LIMIT_MS;
      if (TRANSIENT_CODES.has(code) || isStopping) {
        const waitMs = isStopping ? BUSY_RETRY_MS : RETRY_MS;
        this.#retrySoon(async () => {
          if (this.#awaited.get(key) === token) await this.#enqueue(effect, taken, busyFor + waitMs);
        }, waitMs);
        return;
      }
      if (LOST.has(code)) fail('session_lost', `the workspace is gone (${code})`, true);
      else if (error instanceof BrokerError) fail(code, `the broker refused the op (${code})`, code === 'disk_full');
      // The SDK rejected the arguments before sending, for a repeated key, too deep nesting or a number out of range.
      else fail('invalid_args', `the arguments cannot be read: ${redactLine((error as Error).message)}`, false);
      return;
    }
    if (handle.job?.completedAt == null) taken();
    const progress = this.#followProgress(handle, ref);
    try {
      const outcome = outcomeOf(await handle.outcome);
      // Report the last progress before the outcome.
      await progress;
      settle(outcome, handle.conflict);
    } catch (error) {
      // After a transient error, the upstream repeats the effect when the broker is back.
      const code = codeOf(error);
      if (!TRANSIENT_CODES.has(code)) fail('executor_lost', `the outcome is not known (${code})`, true);
    }
  }

  /**
   * Repeats a broker request after `waitMs`. The retry is dropped if the broker is disconnected or unresponsive by
   * then, because the core repeats unfinished effects when the broker is back.
   */
  #retrySoon(request: () => Promise<void>, waitMs = RETRY_MS): void {
    const timer = setTimeout(() => {
      if (!this.#isStopped && this.#isReady) void request();
    }, waitMs);
    timer.unref();
  }

  async #followProgress(handle: JobHandle, ref: OpRef): Promise<void> {
    try {
      for await (const progress of handle.progress()) {
        this.options.emit({ kind: 'opProgressed', ref, progress });
      }
    } catch {
      // Ignore the error, because the op's outcome reports any failure.
    }
  }
}
