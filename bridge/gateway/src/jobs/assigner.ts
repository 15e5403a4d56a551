/**
 * Assigns queued jobs to this gateway's runners. One claim assigns a batch of jobs to all free runners in one
 * transaction. A claim starts when a slot becomes free, when a job is submitted here, and once a second for the jobs
 * that were submitted to other replicas. Only one runs at a time, so an event during a claim triggers another after it.
 */
import { randomUUID } from 'node:crypto';
import { setTimeout } from 'node:timers/promises';
import type { Context } from '../context.js';
import { slotLimitOf } from '../core/quarantine.js';
import { fitsLane, type Lane, shareOut, type Taker } from '../core/routing.js';
import { taskOpOf } from '../core/task-ops.js';
import type { Health } from '../fleet/health.js';
import type { Connection, Held } from '../runners/connection.js';
import type { Runners } from '../runners/runners.js';
import type { Availability } from '../store/availability.js';
import { DatabaseAway } from '../store/database.js';
import type { Offered } from '../store/rows.js';

/** The maximum number of jobs in one claim. More would keep their rows locked for too long. */
const MOST_AT_ONCE = 100;
/**
 * The minimum delay after a transaction that assigned several jobs. More jobs queue up for the next transaction
 * meanwhile, and assigning ten jobs together costs little more than assigning one.
 */
const TOGETHER_MS = 8;
/** The maximum number of lanes that one claim reads. */
const LANES_AT_ONCE = 64;

/** A connection with free slots. */
interface Free extends Taker {
  readonly connection: Connection;
  readonly link: number;
}

interface AssignerParts extends Context {
  readonly runners: Runners;
  readonly availability: Availability;
  readonly health: Pick<Health, 'taskQuarantines'>;
  readonly jobsInHand: {
    tokenFor?(job: Offered): Promise<Held['token']>;
    offer(connection: Connection, job: Offered, link: number, token?: Held['token'], taskOp?: string): void;
  };
}

export class Assigner {
  /** The ids of the lanes that may have queued jobs. */
  readonly #waiting = new Set<string>();
  #running: Promise<void> | undefined;
  #next: Promise<void> | undefined;
  /**
   * The earliest time of the next claim. It uses `performance.now()`, not the gateway's clock, because the delay exists
   * to batch jobs as they arrive in real time.
   */
  #notBefore = 0;

  constructor(private readonly parts: AssignerParts) {}

  /** Records that this lane may have waiting jobs. */
  waits(lane: string): void {
    this.#waiting.add(lane);
  }

  /** Polls the database for lanes that have queued jobs, so that later claims read them. @throws {DatabaseAway} */
  async look(): Promise<void> {
    for (const lane of await this.parts.store.queue.waitingLanes()) this.#waiting.add(lane.id);
  }

  /** Assigns the jobs that can be assigned now, and resolves when that is done. Never throws. */
  assign(): Promise<void> {
    if (this.#running === undefined) {
      this.#running = this.#rounds().finally(() => {
        this.#running = undefined;
      });
      return this.#running;
    }
    this.#next ??= this.#running.then(() => {
      this.#next = undefined;
      return this.assign();
    });
    return this.#next;
  }

  async #rounds(): Promise<void> {
    try {
      const full = new Set<string>();
      do {
        const wait = this.#notBefore - performance.now();
        if (wait > 0) await setTimeout(wait);
      } while (await this.#claim(full));
    } catch (cause) {
      if (cause instanceof DatabaseAway) void this.parts.availability.note(cause);
      else this.parts.log('error', 'claim.failed', { error: String(cause) });
    }
  }

  /**
   * Runs one claim, and returns whether another may assign more jobs. Adds the organisations that have used all their
   * pool slots to `full`.
   */
  async #claim(full: Set<string>): Promise<boolean> {
    const { store, clock, limits, availability, jobsInHand } = this.parts;
    if (availability.isAway) return false;
    const lanes = [...this.#waiting]
      .flatMap((id) => store.queue.lanes.get(id) ?? [])
      .filter(({ target, orgId }) => target !== 'CloudPool' || !full.has(orgId));
    const { free, fitting } = this.#takers(lanes);
    if (free.length === 0) return false;
    const looked = fitting.slice(0, LANES_AT_ONCE);

    const slots = free.reduce((sum, { freeSlots }) => sum + freeSlots, 0);
    const rejected = free.reduce((sum, { connection }) => sum + connection.rejections.size, 0);
    const largest = Math.max(...free.map(({ capabilities }) => capabilities.maxOutputBytes));
    const { jobs, room } = await store.queue.first(looked, Math.min(slots + rejected, MOST_AT_ONCE), largest);
    const found = new Set(jobs.map((job) => job.lane));
    // Stop tracking the lanes in which no job was found. Such a lane may still have jobs whose outputs are too large
    // for these runners, in which case the next poll of the database adds it again.
    for (const { id } of looked) {
      if (found.has(id) && looked.length === fitting.length) continue;
      this.#waiting.delete(id);
      // Move the lane to the end of `#waiting`, so that the next query reads the other lanes first.
      if (found.has(id)) this.#waiting.add(id);
    }
    const before = full.size;
    for (const [orgId, slots] of room) if (slots <= 0) full.add(orgId);

    const shares = shareOut(jobs, free, store.queue.lanes, room).slice(0, MOST_AT_ONCE);
    // Try again if an organisation has turned out to have no pool slots left. The query reads a limited number of
    // lanes, so that organisation's lanes may have displaced those of others.
    if (shares.length === 0) return full.size > before;
    const wanted = shares.map(({ job, taker }) => ({
      jobId: job.id,
      lane: job.lane,
      runnerKey: taker.identity.key,
      link: taker.link,
      sessionId: randomUUID(),
    }));
    for (const { taker } of shares) taker.connection.reservedSlots += 1;
    try {
      if (shares.length > 1) this.#notBefore = performance.now() + TOGETHER_MS;
      const now = clock.now();
      const times = { now, leaseEndsAt: now + limits.leaseMs, answerBy: now + limits.acceptWithinMs };
      const signing = (await store.queue.claim(wanted, times)).map(
        async (job) => [job.id, { job, token: await jobsInHand.tokenFor?.(job) }] as const,
      );
      const claimed = new Map(await Promise.all(signing));
      for (const { job, taker } of shares) {
        const mine = claimed.get(job.id);
        if (mine === undefined) continue;
        jobsInHand.offer(
          taker.connection,
          mine.job,
          taker.link,
          mine.token,
          taskOpOf(store.queue.lanes.get(job.lane) ?? {}),
        );
        // Move the runner to the end of the free runners, so that the next job goes to one that has waited longer.
        if (this.parts.runners.free.delete(taker.connection)) this.parts.runners.free.add(taker.connection);
      }
      return claimed.size > 0;
    } finally {
      for (const { taker } of shares) taker.connection.reservedSlots -= 1;
    }
  }

  /** Returns the lanes that a runner of this gateway can serve now, and enough runners for one claim. */
  #takers(lanes: readonly Lane[]): { readonly free: Free[]; readonly fitting: Lane[] } {
    const now = this.parts.clock.now();
    const free = new Map<Connection, Free>();
    const fitting = new Set<Lane>();
    const found = new Map<Lane, number>();
    for (const connection of this.parts.runners.free) {
      const { welcomed, freeSlots } = connection;
      if (welcomed === undefined || freeSlots === 0) {
        this.parts.runners.free.delete(connection);
        continue;
      }
      const open = lanes.filter((lane) => (found.get(lane) ?? 0) < MOST_AT_ONCE);
      if (open.length === 0) break;
      const roomFor = (op: string): number => this.#roomFor(connection, op, now);
      const isOpen = (op: string | undefined): boolean => op === undefined || roomFor(op) > 0;
      const own = welcomed.isOutdated ? [] : open.filter((lane) => fitsLane(lane, welcomed) && isOpen(taskOpOf(lane)));
      if (own.length === 0) continue;
      for (const lane of own) {
        fitting.add(lane);
        found.set(lane, (found.get(lane) ?? 0) + freeSlots);
      }
      connection.forgetRejections(now);
      const { rejections } = connection;
      const { identity, capabilities, link } = welcomed;
      const hasRejected = (jobId: string): boolean => rejections.has(jobId);
      free.set(connection, { connection, identity, capabilities, link, freeSlots, hasRejected, roomFor });
    }
    return { free: [...free.values()], fitting: [...fitting] };
  }

  #roomFor({ welcomed, blockedOps, held }: Connection, op: string, now: number): number {
    if (blockedOps?.includes(op)) return 0;
    const quarantine = this.parts.health.taskQuarantines.get(welcomed?.identity.key ?? '')?.get(op);
    if (quarantine === undefined) return Number.POSITIVE_INFINITY;
    return slotLimitOf(quarantine, now) - [...held.values()].filter(({ taskOp }) => taskOp === op).length;
  }
}
