/**
 * Detects when the `idle` notice is due. No timer runs until a job has ended.
 *
 * This class does not share the notifier's subscription to ended jobs, because after a crash the two resume from
 * different times: this class from the last job that it counted, and the notifier from the last that it announced.
 */
import type { BrokerClient } from '@reelhost/sdk';
import { inspect, inspectPages } from '../../client/connect/connection.js';
import { readSession } from '../../client/jobs/history.js';
import { readWatches } from '../../client/state-dir/watch-status.js';
import { IdleRule } from '../../core/host-notices.js';
import { type Ends, NO_ENDS, type Notice } from '../../core/notices.js';
import { readCounted, storeCounted } from './counted-ends.js';
import { EndFeed } from './end-feed.js';
import { type NotifyHost, tryToStore } from './notify-host.js';

/**
 * How often the counts are stored during a long batch. After a crash the broker reports only the most recently ended
 * jobs again, so older ones would go uncounted.
 */
const STORE_EVERY_MS = 5_000;

export class IdleWatch {
  readonly #rule: IdleRule;
  readonly #feed: EndFeed;
  #timer: NodeJS.Timeout | undefined;
  #storedAt = Number.NEGATIVE_INFINITY;
  #hasUnstored = false;
  #hasEnded = false;

  constructor(
    private readonly host: NotifyHost,
    private readonly announce: (notice: Notice) => void,
  ) {
    const stored = readCounted(host.stateDir);
    const { through, ...tally } = stored ?? { ...NO_ENDS, through: Date.now() - 1 };
    this.#rule = new IdleRule(tally, performance.now());
    this.#feed = new EndFeed(host, through, (ends) => this.#count(ends));
    if (stored === undefined) this.#store();
    this.#schedule();
  }

  end(): void {
    this.#hasEnded = true;
    this.#feed.close();
    clearTimeout(this.#timer);
    if (this.#hasUnstored) this.#store();
  }

  #count(ends: Ends): void {
    this.#rule.ended(ends, performance.now());
    this.#hasUnstored = true;
    if (performance.now() - this.#storedAt >= STORE_EVERY_MS) this.#store();
    this.#schedule();
  }

  #schedule(): void {
    clearTimeout(this.#timer);
    const dueInMs = this.#rule.dueIn(performance.now());
    this.#timer = dueInMs === null ? undefined : setTimeout(() => void this.#poll(), Math.ceil(dueInMs));
  }

  async #poll(): Promise<void> {
    const timer = this.#timer;
    const hasFilesLeft = readWatches(this.host.stateDir).some(({ left }) => left > 0);
    const check = this.#rule.isLastPoll ? isQueueEmpty : areSessionsUnused;
    const isEmpty = hasFilesLeft ? undefined : await this.#feed.ask(check);
    // If the timer has changed, another job has ended during the query and has scheduled a new poll.
    if (this.#hasEnded || this.#timer !== timer) return;
    const notice = this.#rule.looked(isEmpty, performance.now());
    if (notice !== undefined || this.#hasUnstored) this.#store();
    if (notice !== undefined) this.announce(notice);
    this.#schedule();
  }

  #store(): void {
    [this.#storedAt, this.#hasUnstored] = [performance.now(), false];
    const counted = { ...this.#rule.tally, through: this.#feed.through };
    tryToStore(this.host, () => storeCounted(this.host.stateDir, counted));
  }
}

/** Whether every unfinished job waits for its start time. */
async function isQueueEmpty(client: BrokerClient): Promise<boolean> {
  const { jobs } = (await inspect(client, 'stats')).data.journal;
  if (['available', 'executing', 'retryable'].some((state) => jobs[state])) return false;
  // A job that waits for another job is `scheduled` too. The broker lists such jobs before the delayed ones.
  const next = jobs['scheduled'] ? (await inspect(client, 'jobs', { state: 'waiting', limit: 1 })).data : [];
  if (next.some(({ waiting }) => waiting?.reason !== 'time')) return false;
  return areSessionsUnused(client);
}

/** Whether no open session has had an op. A gateway's job is still unfinished between two of its ops. */
async function areSessionsUnused(client: BrokerClient): Promise<boolean> {
  for await (const page of inspectPages(client, 'sessions', { state: 'open' })) {
    for (const { session_id } of page) if ((await readSession(client, session_id)).ops.length > 0) return false;
  }
  return true;
}
