/**
 * Stops the executors that the broker finds idle, and starts those that it asks for. The broker pushes its registry.
 * Each update has the whole state, so a lost one, or a restart of the broker, leaves no executor stopped for good.
 */
import { setTimeout as wait } from 'node:timers/promises';
import { sandboxStrength } from '@reelhost/daemon/executor-fault';
import { OFFERS_TASK, type Offer, offerStates } from '@reelhost/daemon/internal';
import { SUPERVISOR_RUNTIME_ID } from '@reelhost/protocol/internal';
import type { BrokerClient, RuntimeInfo } from '@reelhost/sdk';
import { connect, inspect } from '../client/connection.js';
import { OFFER_PARTS } from '../config/part.js';
import type { LoadView } from './resident-process.js';

/** The first job may already wait, so this is shorter than the backoff of the SDK. It doubles. */
const FIRST_RETRY_MS = 50;
const MAX_RETRY_MS = 1_000;

/** What an executor should do, by the broker's last update. */
type Wish = 'stop' | 'stay' | 'run';

export class StandbyWatch {
  #client: BrokerClient | undefined;
  #runtimes: readonly RuntimeInfo[] | undefined;
  #hasEnded = false;
  /** The holds of resident executors, by the broker's last update. */
  loads: readonly LoadView[] = [];

  constructor(socket: string, onUpdate: () => void, hasResidents: () => boolean) {
    void this.#follow(socket, onUpdate, hasResidents);
  }

  wishFor(executor: string, offers: readonly Offer[]): Wish {
    if (this.#runtimes === undefined) return 'stay';
    const standby = placeholderOf(executor, this.#runtimes)?.standby;
    if (standby === 'stopping') return 'stop';
    return standby === 'stopped' && !isNeededForOffers(executor, offers, this.#runtimes) ? 'stay' : 'run';
  }

  /** An executor that has chosen the main socket and its own runtime id is known only by its pid. */
  isConnected(executor: string, pid: number): boolean {
    const isIt = (each: RuntimeInfo): boolean => (each.name ? each.name === executor : each.pid === pid);
    return this.#runtimes?.some((each) => each.standby === undefined && isIt(each)) === true;
  }

  /** Of the sandbox that the executor has declared. */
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

  async #follow(socket: string, onUpdate: () => void, hasResidents: () => boolean): Promise<void> {
    for (let retryMs = FIRST_RETRY_MS; !this.#hasEnded; retryMs = Math.min(retryMs * 2, MAX_RETRY_MS)) {
      let client: BrokerClient | undefined;
      try {
        client = await connect(socket, 'up', { runtimeId: SUPERVISOR_RUNTIME_ID, reconnect: false });
        if (this.#hasEnded) return;
        this.#client = client;
        for await (const runtimes of client.watchRegistry()) {
          retryMs = FIRST_RETRY_MS;
          this.loads = hasResidents() ? ((await inspect(client, 'resources')).data.loads ?? []) : [];
          this.#runtimes = runtimes;
          onUpdate();
        }
      } catch {
        // The supervisor restarts the broker, and reports it if that fails.
      } finally {
        this.#client = undefined;
        this.#runtimes = undefined;
        void client?.close();
      }
      await wait(retryMs, undefined, { ref: false });
    }
  }
}

function placeholderOf(executor: string, runtimes: readonly RuntimeInfo[]): RuntimeInfo | undefined {
  return runtimes.find(({ name, standby }) => name === executor && standby !== undefined);
}

/**
 * The broker does not know how `offers` and the offered tasks belong together. They start at the same time, and `offers`
 * also starts when what it has declared no longer holds, for example because an offered executor has died.
 */
function isNeededForOffers(executor: string, offers: readonly Offer[], runtimes: readonly RuntimeInfo[]): boolean {
  const server = placeholderOf(OFFER_PARTS.offers, runtimes);
  if (executor !== OFFER_PARTS.offers)
    return server?.standby === 'starting' && offers.some(({ executors }) => executors.includes(executor));
  const declared = server?.tasks[OFFERS_TASK]?.attributes['offers'];
  return JSON.stringify(declared) !== JSON.stringify(offerStates(offers, runtimes));
}
