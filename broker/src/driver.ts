/**
 * Runs the core: turns received bytes into its inputs, commits its records and carries out its effects.
 *
 * A commit batch has these stages:
 *
 * 1. Requests and other events are passed to the core as inputs. Requests over the limits in intake.ts wait.
 * 2. At the end of the event loop iteration, the core starts jobs.
 * 3. All records are committed in one transaction, and the journal's write-ahead log is flushed to the disk.
 * 4. All effects are carried out in order, with one write per connection.
 *
 * Inputs that arrive during a flush form the next batch, which is committed without waiting if it is large enough. At
 * most two batches wait for a flush, and their effects are carried out in order.
 *
 * The batch that is collecting inputs is in one of these modes:
 *
 *   mode        meaning                                         next mode
 *   idle        nothing has happened since the last commit      planned or flushing, on an input
 *   planned     runs at the end of this event loop iteration    committing
 *   flushing    waits until an earlier batch is flushed         committing after that flush; planned if nearly full
 *   committing  its records are being written                   idle on success; blocked on failure
 *   blocked     the commit has failed, and no request is read   committing, after a delay
 *   stopped     the connections are closed                      none
 */

import type { Socket } from 'node:net';
import { setTimeout as delay } from 'node:timers/promises';
import type { Logger } from '@reelhost/daemon/log/daemon-log';
import { awakeClock } from '@reelhost/protocol/internal';
import { type Effect, type Engine, hasNoRecords, type Input, type Settings } from './core/index.js';
import { CrashPoint } from './crash-point.js';
import { Effects } from './effects.js';
import { now } from './entropy.js';
import { GpuReader } from './gpus/gpu-reader.js';
import type { Housekeeping } from './guards/housekeeping.js';
import { Intake } from './intake.js';
import type { Journal } from './journal/journal.js';
import { type Disk, DiskQueue } from './journal/log-sync.js';
import { LateReplies } from './late-replies.js';
import { SilenceWatch } from './silence-watch.js';
import { Connection } from './socket/connection.js';
import type { CommandOrders } from './state/command-orders.js';
import type { OutputStore } from './state/output-store.js';
import type { SessionDirectories } from './state/session-directories.js';
import { UnreadBound } from './unread-bound.js';

type Mode = 'idle' | 'planned' | 'flushing' | 'committing' | 'blocked' | 'stopped';

const NEXT_MODES: Readonly<Record<Mode, readonly Mode[]>> = {
  idle: ['planned', 'flushing', 'stopped'],
  planned: ['committing', 'stopped'],
  flushing: ['planned', 'committing', 'stopped'],
  committing: ['idle', 'blocked', 'stopped'],
  blocked: ['committing', 'stopped'],
  stopped: [],
};

/**
 * A timer this late means that the process was suspended. The broker then reads its sockets before it checks deadlines.
 */
const STALL_MS = 500;
const STALL_GRACE_MS = 50;
/** The delay before a failed commit is retried. */
const COMMIT_RETRY_MS = 250;
/**
 * A batch that changes at most this many jobs is flushed synchronously if the disk is fast. Under such a light load,
 * the main thread has little else to do.
 */
const FEW_JOBS = 2;
/** A batch that reaches this share of its maximum size is committed even while the previous one is being flushed. */
const NEARLY_FULL = 0.75;
/** How long a stop waits for a last commit that does not succeed. */
const STOP_LIMIT_MS = 3000;
/** How often the driver checks for replies that wait too long for the disk, and for silent connections. */
const POLL_MS = 1000;
/** The longest time between two wake-ups of the core, so that a jump of the wall clock is noticed. */
const MAX_SLEEP_MS = 5000;

const CRASH_AT = process.env['REELHOST_BROKER_CRASH_AT'];

export interface DriverParts {
  readonly engine: Engine;
  readonly settings: Settings;
  readonly journal: Pick<Journal, 'commit' | 'readArgs'> & { wal(): Disk | null };
  readonly directories: SessionDirectories;
  readonly orders?: CommandOrders;
  readonly output?: OutputStore;
  readonly housekeeping?: Pick<Housekeeping, 'catchUp' | 'noteWrite'>;
  readonly log: Logger;
  /** Called when a commit has failed. Returns true if the driver should retry at once. */
  readonly onCommitFailed: (error: unknown) => boolean;
  /** Called with errors that no part of the broker expects, e.g. damage in the journal. The process must end. */
  readonly onBroken: (error: unknown) => void;
}

export class Driver {
  readonly #engine: Engine;
  readonly #connections = new Map<number, Connection>();
  /** Connections with requests that are left for a later commit batch. */
  readonly #held = new Set<Connection>();
  readonly #gpus = new GpuReader();
  readonly #intake: Intake;
  readonly #effects: Effects;
  readonly #lateReplies: LateReplies;
  readonly #unread: UnreadBound;
  readonly #silence: SilenceWatch;
  readonly #crash = CRASH_AT ? new CrashPoint(CRASH_AT) : null;
  readonly #disk: Disk | null;
  readonly #diskQueue: DiskQueue;
  readonly #pollTimer: NodeJS.Timeout;
  #mode: Mode = 'idle';
  #nextConnection = 1;
  /** When the next commit batch began to wait for an earlier flush or a retry of its commit (monotonic ms), or null. */
  #waitingSince: number | null = null;
  /** Counts the commit batches. `Intake` resets a connection's per-batch limits when this number changes. */
  #batchCount = 0;
  #timer: NodeJS.Timeout | undefined;
  #wakeAt = Number.POSITIVE_INFINITY;
  /** Called when all journal writes are durable, and all effects and pending outcomes have been sent. */
  #onSettled = (): void => undefined;

  constructor(private readonly parts: DriverParts) {
    const { engine, settings, log, journal, directories, orders, output } = parts;
    this.#engine = engine;
    this.#disk = journal.wal();
    this.#intake = new Intake(engine, settings, log);
    const take = (input: Input): void => this.take(input);
    const connections = { engine, settings, log, open: this.#connections, held: this.#held, take };
    this.#lateReplies = new LateReplies(connections);
    this.#unread = new UnreadBound(connections, (connection, code, message) =>
      this.#intake.fault(connection, code, message, now()),
    );
    this.#effects = new Effects({
      ...{ ...connections, journal, directories, orders, output, lateReplies: this.#lateReplies },
      gpus: this.#gpus,
      onCongested: () => {
        this.#unread.check();
        this.plan();
      },
    });
    this.#silence = new SilenceWatch(connections);
    this.#diskQueue = new DiskQueue(
      (effects) => this.#flushed(effects),
      (error) => {
        if (this.#mode !== 'stopped') parts.onBroken(error);
      },
    );
    const { replyTimeoutMs, pingIntervalMs, pongTimeoutMs, frameTimeoutMs } = settings;
    const everyMs = Math.min(POLL_MS, replyTimeoutMs / 4, pingIntervalMs / 4, pongTimeoutMs / 4, frameTimeoutMs / 4);
    this.#pollTimer = setInterval(() => {
      this.#guard(() => this.#answerLate());
      this.#silence.check();
    }, everyMs);
  }

  /**
   * Starts serving a new connection. `path` is set if the peer connected to an executor's dedicated socket, and not to
   * the main one. `isForeign` says that the peer counts as another user, and `uid` is that user's id, if known.
   */
  accept(socket: Socket, path?: string, isForeign = false, uid?: number): void {
    const id = this.#nextConnection++;
    const connection: Connection = new Connection(id, socket, this.parts.settings, () => {
      this.#guard(() => this.#release());
      this.#effects.giveReceipt(connection);
    });
    this.#connections.set(id, connection);
    this.take({ kind: 'connected', from: id, socket: path, isForeign, uid });
    socket.on('data', (chunk: Buffer) => this.#guard(() => this.#received(connection, chunk)));
    socket.on('error', () => undefined);
    socket.on('close', () => {
      this.#connections.delete(id);
      this.#held.delete(connection);
      this.take({ kind: 'closed', from: id });
    });
  }

  /** Passes an input to the core with the current time, and schedules a commit batch. */
  take(input: Input): void {
    this.#guard(() => this.#engine.take(input, now()));
    this.plan();
  }

  #guard(work: () => void): void {
    try {
      work();
    } catch (error) {
      this.parts.onBroken(error);
    }
  }

  #received(connection: Connection, chunk: Buffer): void {
    connection.lastSeenAt = awakeClock.now();
    this.parts.housekeeping?.catchUp();
    connection.reader.push(chunk);
    this.#read(connection);
    this.#unread.received(chunk.length);
  }

  /** Handles the frames of a connection, as many as fit into one commit batch. */
  #read(connection: Connection): void {
    if (!connection.reading) return;
    if (this.#mode === 'blocked') return this.#hold(connection);
    if (this.#intake.take(connection, this.#batchCount, now())) this.#hold(connection);
    this.plan();
  }

  #hold(connection: Connection): void {
    connection.pause();
    this.#held.add(connection);
  }

  /** Resumes reading from paused connections, except those that are still behind with reading their replies. */
  #release(): void {
    for (const connection of [...this.#held]) {
      if (connection.congested) continue;
      this.#held.delete(connection);
      connection.resume();
      this.#read(connection);
    }
  }

  #enter(mode: Mode): void {
    if (!NEXT_MODES[this.#mode].includes(mode)) throw new Error(`a turn cannot go from ${this.#mode} to ${mode}`);
    this.#mode = mode;
    if (mode === 'flushing' || mode === 'blocked') this.#waitingSince ??= now().mono;
  }

  /** Schedules a commit batch for the end of this event loop iteration, or for when an earlier batch is flushed. */
  plan(): void {
    if (this.#mode !== 'idle' && this.#mode !== 'flushing') return;
    if (!this.#mustWait) {
      this.#enter('planned');
      setImmediate(() => this.#guard(() => this.#runBatch()));
    } else if (this.#mode === 'idle') this.#enter('flushing');
  }

  get #mustWait(): boolean {
    if (this.#diskQueue.turns.length !== 1) return this.#diskQueue.turns.length > 0;
    return this.#engine.view.records.jobs.size < NEARLY_FULL * this.#intake.framesPerTurn;
  }

  #runBatch(): void {
    if (this.#mode === 'stopped') return;
    this.#enter('committing');
    const { records, effects } = this.#engine.endTurn();
    this.#crash?.observe(records);
    this.#crash?.pass('received');
    const written = !hasNoRecords(records);
    if (written && !this.#commit(records)) {
      this.#enter('blocked');
      setTimeout(() => this.#guard(() => this.#runBatch()), COMMIT_RETRY_MS);
      return;
    }
    this.#engine.committed();
    if (written) this.parts.housekeeping?.noteWrite();
    this.#enter('idle');
    this.#batchCount++;
    const since = this.#waitingSince;
    this.#waitingSince = null;
    if (written && this.#disk !== null) {
      if (records.jobs.size > FEW_JOBS || !this.#disk.isQuick) {
        this.#diskQueue.add(this.#disk, effects, since ?? now().mono);
        // Defer the paused connections, so that input from the other connections is read first.
        if (this.#held.size > 0) setImmediate(() => this.#guard(() => this.#release()));
        return;
      }
      this.#disk.now();
    }
    this.#perform(effects);
  }

  #commit(records: Parameters<Journal['commit']>[0]): boolean {
    for (;;) {
      try {
        this.parts.journal.commit(records);
        return true;
      } catch (error) {
        if (!this.parts.onCommitFailed(error)) return false;
      }
    }
  }

  /** Carries out the effects of the oldest batch once it is flushed, and runs the next batch if that was waiting. */
  #flushed(effects: readonly Effect[]): void {
    if (this.#mode === 'stopped') return;
    this.#perform(effects);
    if (this.#mode === 'flushing' && !this.#mustWait) this.#runBatch();
  }

  #perform(effects: readonly Effect[]): void {
    this.#crash?.pass('committed');
    this.#effects.perform(effects);
    if (this.#held.size > 0) this.#release();
    this.#crash?.pass('sent');
    this.#sleep(Math.min(this.#engine.wakeIn(now()) ?? MAX_SLEEP_MS, MAX_SLEEP_MS));
    if (this.#mode === 'idle' && this.#diskQueue.turns.length === 0 && this.#engine.view.owedOutcomes.size === 0)
      this.#onSettled();
  }

  /**
   * Sends errors for plain Tay requests that have waited too long for the disk. Disconnects plain Tay clients whose
   * requests the broker has not even read.
   */
  #answerLate(): void {
    const since = this.#diskQueue.turns[0]?.since ?? this.#waitingSince;
    const waited = since === null ? 0 : now().mono - since;
    if (since === null || waited < this.parts.settings.replyTimeoutMs) return;
    const replies = this.#lateReplies.answer(
      [...this.#diskQueue.turns, { effects: this.#engine.view.effects }].flatMap(({ effects }) => effects),
    );
    for (const connection of this.#held) {
      const peer = this.#engine.view.peers.get(connection.id);
      if (peer?.extension === false && peer.mode === 'client') connection.destroy();
    }
    if (replies > 0) this.parts.log.warn({ event: 'broker.replies_late', replies, waitedMs: Math.round(waited) });
  }

  /** Wakes the core after this time, unless it is woken earlier. */
  #sleep(ms: number): void {
    const until = now().mono + ms;
    if (until >= this.#wakeAt) return;
    clearTimeout(this.#timer);
    this.#wakeAt = until;
    this.#timer = setTimeout(() => this.#wake(), ms);
  }

  #wake(): void {
    const lateMs = Math.round(now().mono - this.#wakeAt);
    this.#wakeAt = Number.POSITIVE_INFINITY;
    this.#guard(() => this.parts.housekeeping?.catchUp());
    if (lateMs <= STALL_MS) return this.take({ kind: 'time' });
    this.parts.log.warn({ event: 'broker.stalled', lateMs });
    this.#sleep(STALL_GRACE_MS);
  }

  /**
   * Stops accepting work. Resolves when all effects are carried out, or after a timeout, because the disk may be full.
   */
  async stop(): Promise<void> {
    const settled = new Promise<void>((resolve) => {
      this.#onSettled = resolve;
    });
    this.take({ kind: 'drain' });
    await Promise.race([settled, delay(STOP_LIMIT_MS, undefined, { ref: false })]);
    for (const connection of this.#connections.values()) connection.end();
  }

  /** Closes all connections now. Uncommitted work is dropped. */
  abandon(): void {
    if (this.#mode !== 'stopped') this.#enter('stopped');
    this.#gpus.close();
    clearInterval(this.#pollTimer);
    clearTimeout(this.#timer);
    for (const connection of this.#connections.values()) connection.end();
  }
}
