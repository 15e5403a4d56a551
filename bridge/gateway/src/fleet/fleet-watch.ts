/**
 * Caches the fleet's snapshot. All viewers share one, which is built on demand and kept for at least a second, unless
 * {@link FleetWatch.changed} discards it. To build it, the gateway requests the live state of the other replicas'
 * runners. A replica that does not answer in time is skipped, because the database has nearly the same data.
 */

import type { Context } from '../context.js';
import type { SenderRow } from '../core/dashboard.js';
import type { Snapshot } from '../core/fleet.js';
import type { Candidate } from '../core/waiting.js';
import type { Peer, Peers } from '../http/peers.js';
import type { Ops } from '../jobs/ops.js';
import type { Runners } from '../runners/runners.js';
import { GATEWAY_SILENT_MS, snapshotOf } from './fleet-snapshot.js';
import type { Health } from './health.js';
import { senderRows } from './sender-rows.js';
import { SharedReading } from './shared-reading.js';
import { type RunnerView, runnersView } from './views.js';

const ANSWER_WITHIN_MS = 800;

interface FleetWatchParts extends Context {
  readonly runners: Runners;
  readonly ops: Ops;
  readonly peers: Peers;
  readonly health: Health;
}

export class FleetWatch {
  readonly #snapshot: SharedReading<Snapshot>;
  /** Apart from the snapshot, because only the dashboard needs the senders. */
  readonly #senders: SharedReading<readonly SenderRow[]>;

  constructor(private readonly parts: FleetWatchParts) {
    this.#snapshot = new SharedReading(parts.clock, () => this.#make());
    this.#senders = new SharedReading(parts.clock, () => senderRows(parts));
  }

  /** Returns the cached snapshot, or builds a new one. @throws {DatabaseAway} */
  now(): Promise<Snapshot> {
    return this.#snapshot.now();
  }

  /** @throws {DatabaseAway} */
  senders(): Promise<readonly SenderRow[]> {
    return this.#senders.now();
  }

  /** The runners of all replicas. @throws {DatabaseAway} */
  async candidates(): Promise<readonly Candidate[]> {
    return (await this.now()).candidates ?? [];
  }

  /** Discards the cached snapshot, so that the next request sees a change at once. */
  changed(): void {
    this.#snapshot.discard();
    this.#senders.discard();
  }

  async #make(): Promise<Snapshot> {
    const { store, clock, limits, health } = this.parts;
    const now = clock.now();
    const peers = await store.fleet.others(store.instance, now - GATEWAY_SILENT_MS);
    const others = await Promise.all(peers.map((peer) => this.#ask(peer)));
    const live = [...others.flat(), ...runnersView(this.parts, undefined, [])];
    const failedOps = (await store.failures.latestOps()).map((op) => ({
      ...op,
      runnerKey: op.runnerKey ?? '',
      at: new Date(op.failedAt).toISOString(),
    }));
    // Sort by connection time, so that the later connection wins if two replicas list a runner that has just moved
    // between them.
    live.sort((a, b) => Date.parse(a.connectedAt ?? '') - Date.parse(b.connectedAt ?? ''));
    const jobs = failedOps.map(({ jobId }) => jobId);
    const rows = await store.fleet.read(now, jobs);
    const sequels = await store.attempts.sequels([...jobs, ...rows.failed.map(({ id }) => id)]);
    const { quarantines, taskQuarantines } = health;
    return snapshotOf({
      rows,
      live,
      failedOps,
      sequels,
      quarantines,
      taskQuarantines,
      minAgentVersion: limits.minAgentVersion,
      now,
    });
  }

  async #ask(peer: Peer): Promise<RunnerView[]> {
    try {
      const response = await this.parts.peers.call(peer, '/runners', {
        signal: AbortSignal.timeout(ANSWER_WITHIN_MS),
      });
      const { runners = [] } = (await response.json()) as { runners?: RunnerView[] };
      return runners;
    } catch {
      return [];
    }
  }
}
