/**
 * Tracks which executors the broker finds idle, and which it needs again. The broker pushes its registry. Each update
 * has the whole state, so neither a lost update nor a restart of the broker leaves an executor stopped for good.
 */

import { setTimeout as wait } from 'node:timers/promises';
import { backoffMs } from '@reelhost/daemon/backoff';
import { sandboxStrength } from '@reelhost/daemon/host/executor-fault';
import { type Offer, offerStates } from '@reelhost/daemon/tasks/offers';
import { OFFERS_TASK, type RuntimeView, type StatsView, SUPERVISOR_RUNTIME_ID } from '@reelhost/protocol/internal';
import type { BrokerClient, RuntimeInfo } from '@reelhost/sdk';
import { connect, inspect } from '../../client/connect/connection.js';
import { OFFER_PARTS, type PartView } from '../../config/part.js';
import type { LoadView } from '../os/resident-process.js';

/** The backoff is shorter than the SDK's, because a job may already be waiting. */
const RECONNECT = { firstMs: 50, maxMs: 1_000 };

/** What the broker's last update asks of an executor. `stay` means that it is neither stopped nor started. */
type StandbyRequest = 'stop' | 'stay' | 'run';

/** The callbacks through which {@link StandbyWatch} reports updates to `up` and asks about its components. */
interface WatchDependencies {
  readonly onUpdate: () => void;
  /** Receives the executors that the broker wants replaced. It may name one again, with the same `at`. */
  readonly onSpoiled: (spoiled: NonNullable<StatsView['spoiled']>[number]) => void;
  readonly hasResidents: () => boolean;
  readonly parts: () => readonly PartView[];
}

export class StandbyWatch {
  #client: BrokerClient | undefined;
  #runtimes: readonly RuntimeInfo[] | undefined;
  /** The executors that the broker has confirmed as idle, each identified by {@link startOf}. */
  #idleStarts: readonly string[] = [];
  #hasEnded = false;
  /** The holds of resident executors, by the broker's last update. */
  loads: readonly LoadView[] = [];

  constructor(socket: string, deps: WatchDependencies) {
    void this.#follow(socket, deps);
  }

  requestFor(part: PartView, offers: readonly Offer[], isPaused: boolean): StandbyRequest {
    const { executor } = part;
    if (executor === undefined || this.#runtimes === undefined) return 'stay';
    const standby = placeholderOf(executor, this.#runtimes)?.standby;
    // A paused executor runs only for a job that the broker has placed on it. It is also stopped while it still loads.
    if (standby === 'stopping' || (isPaused && standby !== 'starting'))
      return this.#idleStarts.includes(startOf(part)) ? 'stop' : 'stay';
    return standby === 'stopped' && !isNeededForOffers(executor, offers, this.#runtimes) ? 'stay' : 'run';
  }

  /**
   * Whether the broker lists the executor as connected. One that uses the broker's main socket and a runtime id of its
   * own has no name there, so it is matched by its pid.
   */
  isConnected(executor: string, pid: number): boolean {
    const isIt = (each: RuntimeInfo): boolean => (each.name ? each.name === executor : each.pid === pid);
    return this.#runtimes?.some((each) => each.standby === undefined && isIt(each)) === true;
  }

  /** Returns the strength of the sandbox that the executor has declared. */
  sandboxStrengthOf(executor: string): number {
    const tasks = Object.values(this.#runtimes?.find(({ name }) => name === executor)?.tasks ?? {});
    const strengths = tasks.map(({ attributes: { sandbox: name = 'none', sandboxNetwork: network } }) =>
      sandboxStrength({ name, network }),
    );
    return Math.max(0, ...strengths);
  }

  end(): void {
    this.#hasEnded = true;
    void this.#client?.close();
  }

  async #follow(socket: string, { onUpdate, onSpoiled, hasResidents, parts }: WatchDependencies): Promise<void> {
    for (let retries = 0; !this.#hasEnded; retries += 1) {
      let client: BrokerClient | undefined;
      try {
        client = await connect(socket, 'up', { runtimeId: SUPERVISOR_RUNTIME_ID, reconnect: false });
        if (this.#hasEnded) return;
        this.#client = client;
        for await (const runtimes of client.watchRegistry()) {
          retries = 0;
          const idleStarts = await confirmIdle(client, parts(), runtimes);
          this.loads = hasResidents() ? ((await inspect(client, 'resources')).data.loads ?? []) : [];
          this.#runtimes = runtimes;
          this.#idleStarts = idleStarts;
          onUpdate();
          if (parts().every(({ kind, isOurs }) => kind !== 'executor' || isOurs)) continue;
          const { spoiled = [] } = (await inspect(client, 'stats')).data;
          for (const each of spoiled) if (each.state === 'replacing') onSpoiled(each);
        }
      } catch {
        // Just reconnect. The supervisor restarts a failed broker, and reports if it cannot.
      } finally {
        this.#client = undefined;
        this.#runtimes = undefined;
        void client?.close();
      }
      await wait(backoffMs(RECONNECT, retries), undefined, { ref: false });
    }
  }
}

/**
 * Returns the executors that are really idle, each identified by {@link startOf}. The broker's update has only their
 * names, and may be so old that a restarted executor has taken a job since. So this queries the broker again, and
 * applies the reply only to executors that started before the query. One that starts later causes another update.
 */
async function confirmIdle(
  client: BrokerClient,
  parts: readonly PartView[],
  update: readonly RuntimeInfo[],
): Promise<string[]> {
  // A paused executor that seems not to be connected may be a nameless one on the main socket, and have jobs.
  const isIdleIn = (runtimes: readonly (RuntimeInfo | RuntimeView)[], part: PartView): boolean =>
    runtimes.some(
      ({ name, standby, paused }) =>
        name === part.executor &&
        (standby === 'stopping' || (standby === 'stopped' && paused === true && runtimes.every((each) => each.name))),
    );
  const asked = parts.filter(
    (part) => (part.isOurs || !part.resident) && part.state.phase === 'running' && isIdleIn(update, part),
  );
  if (asked.length === 0) return [];
  const { data } = await inspect(client, 'runtimes');
  return asked.filter((part) => isIdleIn(data, part)).map(startOf);
}

/** Identifies one start of a running component. A pid would not be unique, because command tasks share a process. */
function startOf({ name, state }: PartView): string {
  return `${name} ${state.since}`;
}

function placeholderOf(executor: string, runtimes: readonly RuntimeInfo[]): RuntimeInfo | undefined {
  return runtimes.find(({ name, standby }) => name === executor && standby !== undefined);
}

/**
 * Whether an executor on standby must start because of the tasks that the host offers to its gateway. The broker cannot
 * decide this.
 *
 * The `offers` component must start if the offers that it last declared no longer match the registry, for example
 * because the executor of an offered task has died. Any other executor must start if it serves an offered task and the
 * `offers` component is starting.
 */
function isNeededForOffers(executor: string, offers: readonly Offer[], runtimes: readonly RuntimeInfo[]): boolean {
  const server = placeholderOf(OFFER_PARTS.offers, runtimes);
  if (executor !== OFFER_PARTS.offers)
    return server?.standby === 'starting' && offers.some(({ executors }) => executors.includes(executor));
  const declared = server?.tasks[OFFERS_TASK]?.attributes['offers'];
  return JSON.stringify(declared) !== JSON.stringify(offerStates(offers, runtimes));
}
