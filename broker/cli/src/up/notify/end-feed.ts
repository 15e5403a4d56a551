/** Receives the ends of jobs that the broker pushes. After a reconnect it asks for those that it has not received yet. */

import { setTimeout as wait } from 'node:timers/promises';
import { backoffMs } from '@reelhost/daemon/backoff';
import type { EndedJobs } from '@reelhost/protocol/internal';
import type { BrokerClient } from '@reelhost/sdk';
import { connect } from '../../client/connect/connection.js';
import type { Ends } from '../../core/notices.js';
import { readNotices } from './ended-jobs.js';
import type { NotifyHost } from './notify-host.js';

const RECONNECT = { firstMs: 500, maxMs: 10_000 };

export class EndFeed {
  readonly #closed = new AbortController();
  /** The connection to the broker, while the feed is subscribed. */
  #client: BrokerClient | undefined;
  /**
   * The promise chain that handles the broker's pushes one after another, so that `through` never advances beyond the
   * end time of a job that is still being looked up.
   */
  #reading = Promise.resolve();

  /**
   * @param through the time (Unix ms) of the latest end received. It never decreases, even if the clock is set back.
   */
  constructor(
    private readonly host: NotifyHost,
    public through: number,
    private readonly onEnds: (ends: Ends) => void,
  ) {
    void this.#subscribe(this.#closed.signal);
  }

  /**
   * Queries the broker, and never rejects. Returns undefined if the query fails, or if the broker reports more ended
   * jobs meanwhile, which may outdate the reply.
   */
  async ask<Answer>(question: (client: BrokerClient) => Promise<Answer>): Promise<Answer | undefined> {
    const reading = this.#reading;
    await reading;
    const answer = this.#client && (await question(this.#client).catch(() => undefined));
    return reading === this.#reading ? answer : undefined;
  }

  close(): void {
    this.#closed.abort();
  }

  async #subscribe(signal: AbortSignal): Promise<void> {
    let since = Date.now();
    for (let retries = 0; !signal.aborted; retries += 1) {
      let lose = (): void => undefined;
      const lost = new Promise<void>((resolve) => {
        lose = resolve;
      });
      signal.addEventListener('abort', lose);
      let client: BrokerClient | undefined;
      try {
        const onEvent = (event: string): unknown => event === 'client.disconnected' && lose();
        const connected = await connect(this.host.socket, 'notify', { reconnect: false, onEvent });
        client = connected;
        const onEnds = (ended: EndedJobs): void => {
          this.#reading = this.#reading.then(() => this.#received(connected, ended));
        };
        await client.watchEnds(since, onEnds, this.through + 1);
        this.#client = client;
        await lost;
        [since, retries] = [Date.now(), 0];
      } catch {
        // The broker is away, so try again.
      } finally {
        this.#client = undefined;
        signal.removeEventListener('abort', lose);
        await client?.close();
        await this.#reading;
      }
      await wait(backoffMs(RECONNECT, retries), undefined, { signal }).catch(() => undefined);
    }
  }

  async #received(client: BrokerClient, ended: EndedJobs): Promise<void> {
    const ends = await readNotices(client, ended);
    // Drop this push if the connection was lost, because its jobs may not have been read. The next subscription reports
    // them again.
    if (this.#closed.signal.aborted || !client.isConnected) return;
    this.through = Math.max(this.through, ended.last_ended_at ?? Date.now());
    this.onEnds(ends);
  }
}
