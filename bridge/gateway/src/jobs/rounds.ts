/**
 * Runs the periodic maintenance. Once a second a gateway polls for changes at other replicas: new jobs, cancels and
 * reconnected runners. Every ten seconds it runs the reaper, which checks its own runners and their leases. At the one
 * gateway that holds the leader lease, the reaper also ends the expired and abandoned jobs of all replicas. No lease
 * expires during the grace period after a database outage.
 *
 * A gateway that is alone and has no unfinished job is quiet: it withdraws its heartbeat and stops renewing the leader
 * lease, so that the disk can sleep. The reaper still runs, but its statements write nothing unless a row is due.
 */
import { setTimeout } from 'node:timers/promises';
import type { RetentionClock } from '@reelhost/daemon/host/retention-clock';
import { CLOSE_CODES } from '@reelhost/reelbolt-protocol';
import type { PoolCredentials } from '../auth/pool-credentials.js';
import type { Context } from '../context.js';
import { DAY_MS } from '../core/limits.js';
import { GATEWAY_SILENT_MS } from '../fleet/fleet-snapshot.js';
import type { FleetWatch } from '../fleet/fleet-watch.js';
import type { Health } from '../fleet/health.js';
import type { Runners } from '../runners/runners.js';
import type { Senders } from '../senders/senders.js';
import type { Availability } from '../store/availability.js';
import { DatabaseAway } from '../store/database.js';
import { NONCE_KEPT_MS, type Standing } from '../store/links.js';
import type { Assigner } from './assigner.js';
import { evictSilent } from './eviction.js';
import type { JobWatch } from './job-watch.js';
import type { JobsInHand } from './jobs-in-hand.js';
import type { Ops } from './ops.js';

const LOOK_EVERY_MS = 1_000;
/** The removal of old jobs pauses three times as long as it works, so that other writers get their turn. */
const REST = 3;
const SHORTEST_REST_MS = 5;
/** A starting gateway waits this long for a quiet one, which notices the newcomer at its next poll. */
const WAKES_WITHIN_MS = 1.5 * LOOK_EVERY_MS;
const WAKE_POLL_MS = 50;

interface RoundsParts extends Context {
  readonly runners: Runners;
  readonly availability: Availability;
  readonly assigner: Assigner;
  readonly ops: Ops;
  readonly watch: JobWatch;
  readonly jobsInHand: JobsInHand;
  readonly pool: PoolCredentials;
  readonly health: Health;
  readonly fleet: FleetWatch;
  readonly senders: Senders;
}

export class Rounds {
  #isRemoving = false;
  #hasReaped = false;
  #isQuiet = false;
  /** When the reaper last reached the database but left the leader lease alone, in a grace period or while quiet. */
  #skippedAt = Number.NEGATIVE_INFINITY;
  /** The time since which this gateway has been able to record keepalives without interruption. */
  #reachableSince = 0;

  constructor(
    private readonly parts: RoundsParts,
    /** Returns the URL at which other gateways reach this one. */
    private readonly address: () => string,
    private readonly tidy: () => void,
    private readonly retention?: RetentionClock,
  ) {}

  /** Runs the reaper and the poll once, and then schedules both. */
  async start(): Promise<void> {
    this.#reachableSince = this.parts.clock.now();
    await this.#unlessAway(() => this.#wakeQuietGateway());
    await this.#reap();
    // If the reaper has not checked the jobs of all replicas, start a grace period in which no job's lease expires. An
    // outage may have just ended, and only the gateway that holds the leader lease can detect that.
    if (!this.#hasReaped) this.parts.availability.keepCalm();
    await this.#look();
    this.#repeat(this.parts.limits.reaperEveryMs, () => this.#reap());
    // Add jitter, so that gateways that start together do not always poll at the same moment.
    this.#repeat(LOOK_EVERY_MS, () => this.#look(), 0.1);
  }

  /** Announces this gateway, and waits for a quiet one to do the same, so that its runners are known from the start. */
  async #wakeQuietGateway(): Promise<void> {
    const { store, clock } = this.parts;
    await store.duties.seen(this.address(), clock.now());
    const deadline = performance.now() + WAKES_WITHIN_MS;
    while (performance.now() < deadline && (await store.duties.hasQuietLeader())) await setTimeout(WAKE_POLL_MS);
  }

  #repeat(everyMs: number, work: () => Promise<void>, jitter = 0): void {
    const { clock } = this.parts;
    const wait = Math.round(everyMs * (1 - jitter * Math.random()));
    clock.at(clock.now() + wait, () => {
      void work().then(() => undefined);
      this.#repeat(everyMs, work, jitter);
    });
  }

  #noteOutage(): void {
    const { availability, clock } = this.parts;
    if (availability.isCalm) this.#reachableSince = clock.now();
    availability.noteRound();
  }

  async #look(): Promise<void> {
    const { assigner, ops, watch, store, clock, jobsInHand, runners, health, senders } = this.parts;
    this.#noteOutage();
    await this.#unlessAway(async () => {
      if (this.#isQuiet && !(await store.duties.isAlone(clock.now() - GATEWAY_SILENT_MS))) {
        this.#isQuiet = false;
        return await this.#reap();
      }
      runners.pause(await store.fleet.paused());
      await senders.look();
      await health.look();
      await assigner.look();
      await ops.lookForRunners();
      await watch.look();
      for (const { id, cancelReason, cancelDeadline } of await store.jobs.cancelledHere()) {
        jobsInHand.tellCancelled(id, cancelReason ?? 'user', cancelDeadline);
      }
      await assigner.assign();
    });
  }

  async #reap(): Promise<void> {
    const { store, clock, limits, jobsInHand, availability, runners } = this.parts;
    this.#noteOutage();
    this.tidy();
    this.#readPoolCredentials();
    await this.#unlessAway(async () => {
      const now = clock.now();
      const isQuiet = await this.#reportUnlessIdle(now);
      const links = runners.all.flatMap(({ welcomed }) =>
        welcomed === undefined ? [] : { key: welcomed.identity.key, link: welcomed.link },
      );
      for (const standing of await store.links.outdated(links)) await this.#check(standing);
      if (availability.isCalm) {
        this.#skippedAt = now;
        return;
      }
      for (const { held } of runners.held) {
        if (held.leaseEndsAt <= now) jobsInHand.left(await store.jobs.expire(held.hold.jobId, now), 'lease_lost');
      }
      if (isQuiet) this.#skippedAt = now;
      const unguardedMs = isQuiet ? 0 : await store.duties.take('reaper', now + 2 * limits.reaperEveryMs, now);
      // A leader lease that was vacant for long normally indicates an outage. Ignore that right after a grace period or
      // a quiet time, during which the leader lease is not renewed, or each of them would start a grace period.
      const hasWaited = now - this.#skippedAt < 2 * limits.reaperEveryMs;
      if (unguardedMs !== undefined && unguardedMs > limits.reaperEveryMs && !hasWaited) {
        // Start a grace period. The database or all gateways were down, so the runners of other replicas may not have
        // renewed their leases yet.
        availability.keepCalm();
      } else if (unguardedMs !== undefined) {
        this.#hasReaped = true;
        jobsInHand.left(await store.jobs.reap(now, limits.cancelGraceMs), 'lease_lost');
        jobsInHand.left(await store.jobs.passDeadlines(now));
        jobsInHand.left(await store.jobs.abandon(now, this.#reachableSince, limits.cancelGraceMs));
        jobsInHand.left(await evictSilent(this.parts, now, this.#reachableSince));
        await store.failures.expireStrikes(now - DAY_MS);
        await store.duties.tidy(now, NONCE_KEPT_MS);
        void this.#removeEnded();
      }
      const databaseNow = await store.database.now();
      if (databaseNow !== undefined) clock.follow(databaseNow);
      await this.#look();
    });
  }

  /** Writes the heartbeat, or withdraws it if nobody needs it. Returns whether this gateway is now quiet. */
  async #reportUnlessIdle(now: number): Promise<boolean> {
    const { store, availability } = this.parts;
    const isSettled = this.#hasReaped && !availability.isCalm;
    const isQuiet =
      isSettled && !(await store.duties.hasUnfinishedJob()) && (await store.duties.isAlone(now - GATEWAY_SILENT_MS));
    this.#isQuiet = isQuiet;
    await (isQuiet ? store.duties.withdraw() : store.duties.seen(this.address(), now));
    return isQuiet;
  }

  /** Removes old jobs in batches until none is left. Does nothing if a removal is already in progress. */
  async #removeEnded(): Promise<void> {
    const { store, clock, limits } = this.parts;
    if (this.#isRemoving) return;
    this.#isRemoving = true;
    await this.#unlessAway(async () => {
      for (;;) {
        const begun = performance.now();
        const now = this.retention?.now(clock.now()) ?? clock.now();
        if (!(await store.duties.removeEnded(now - limits.keepJobsMs))) return;
        const restMs = Math.max(SHORTEST_REST_MS, REST * (performance.now() - begun));
        await new Promise<void>((resolve) => clock.at(clock.now() + restMs, resolve));
      }
    });
    this.#isRemoving = false;
  }

  /**
   * Reloads the pool credentials, and disconnects the workers whose credential was removed. A worker that has the new
   * credential reconnects and keeps its jobs.
   */
  #readPoolCredentials(): void {
    const { pool, runners, log } = this.parts;
    try {
      pool.refresh();
    } catch (cause) {
      log('warn', 'pool_credential.unreadable', { reason: String(cause) });
    }
    const isValid = new Map<string | undefined, boolean>([[undefined, true]]);
    for (const connection of runners.all) {
      const credential = connection.welcomed?.poolCredential;
      if (!isValid.has(credential)) isValid.set(credential, pool.has(credential ?? ''));
      if (isValid.get(credential) === true) continue;
      connection.close(CLOSE_CODES.goingAway, 'the pool credential was replaced', 'the pool credential was replaced');
    }
  }

  /**
   * Closes a runner's connection if the database shows that its device was revoked, its organisation was disabled, or
   * it has a newer connection. Any of these may have happened at another gateway.
   */
  async #check({ runnerKey, link, revokedAt, disabledAt }: Standing): Promise<void> {
    const connection = this.parts.runners.ofKey(runnerKey);
    const ownLink = connection?.welcomed?.link ?? 0;
    if (connection === undefined) return;
    if (revokedAt !== null) await this.parts.jobsInHand.revoke(runnerKey);
    else if (disabledAt !== null) {
      connection.close(CLOSE_CODES.forbidden, 'organisation disabled', 'organisation disabled');
    } else if (link > ownLink) connection.close(CLOSE_CODES.superseded, 'superseded by a newer connection');
  }

  async #unlessAway(work: () => Promise<void>): Promise<void> {
    const { availability, log } = this.parts;
    if (availability.isAway) return;
    try {
      await work();
    } catch (cause) {
      if (cause instanceof DatabaseAway) void availability.note(cause);
      else log('error', 'round.failed', { error: String(cause) });
    }
  }
}
