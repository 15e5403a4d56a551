/**
 * Runs the command of `[notify]` when jobs end. It is a client of the broker in the process of `up`, so it cannot delay
 * or fail a job. The broker pushes the ends, and no timer runs while nothing waits. Without the table it does nothing.
 */
import { setTimeout as wait } from 'node:timers/promises';
import type { EndedJobs } from '@reelhost/protocol/internal';
import type { BrokerClient } from '@reelhost/sdk';
import { codeOf, connect } from '../client/connection.js';
import type { UpLog } from '../client/host-log.js';
import type { NotifyConfig } from '../config/notify-table.js';
import { NoticeQueue, noticeArguments } from '../core/notices.js';
import { readNotices } from './ended-jobs.js';
import { runNotifyProgram } from './notify-program.js';

/** How long the last notification may delay the end of the host. */
const LAST_NOTICE_MS = 2_000;
const CONNECT_AGAIN_MS = 500;
const MAX_CONNECT_AGAIN_MS = 10_000;

export class Notifier {
  readonly #queue = new NoticeQueue({ burst: 1, intervalMs: 1 });
  readonly #stop = new AbortController();
  #config: NotifyConfig | undefined;
  /** Ends the subscription. */
  #subscription: AbortController | undefined;
  #timer: NodeJS.Timeout | undefined;
  #running: Promise<void> | undefined;

  constructor(
    private readonly socket: string,
    private readonly log: UpLog,
  ) {}

  /** Call it at the start and after each reload. Jobs that ended before it had a table are not announced. */
  configure(config: NotifyConfig | undefined): void {
    this.#config = config;
    if (config === undefined) {
      this.#subscription?.abort();
      this.#subscription = undefined;
      this.#queue.clear();
    } else {
      this.#queue.setLimits({ burst: config.burst, intervalMs: config.interval_sec * 1_000 });
      if (this.#subscription === undefined) {
        this.#subscription = new AbortController();
        void this.#subscribe(this.#subscription.signal);
      }
    }
    this.#advance();
  }

  /** Announces what still waits, as one summary. */
  async end(): Promise<void> {
    this.#subscription?.abort();
    const config = this.#config;
    this.#config = undefined;
    clearTimeout(this.#timer);
    const deadline = setTimeout(() => this.#stop.abort(), LAST_NOTICE_MS);
    await this.#running;
    this.#queue.exhaust(performance.now());
    if (config !== undefined && !this.#stop.signal.aborted) await this.#announce(config);
    clearTimeout(deadline);
  }

  async #subscribe(signal: AbortSignal): Promise<void> {
    let since = Date.now();
    for (let pauseMs = CONNECT_AGAIN_MS; !signal.aborted; pauseMs = Math.min(1.5 * pauseMs, MAX_CONNECT_AGAIN_MS)) {
      let lose = (): void => undefined;
      const lost = new Promise<void>((resolve) => {
        lose = resolve;
      });
      signal.addEventListener('abort', lose);
      let client: BrokerClient | undefined;
      try {
        const onEvent = (event: string): unknown => event === 'client.disconnected' && lose();
        const connected = await connect(this.socket, 'notify', { reconnect: false, onEvent });
        client = connected;
        await client.watchEnds(since, (ended) => void this.#received(connected, ended, signal));
        await lost;
        [since, pauseMs] = [Date.now(), CONNECT_AGAIN_MS];
      } catch (error) {
        if (codeOf(error) === 'unknown_message')
          return this.log('warn', 'notify.failed', { reason: 'it needs a broker of 0.4.0 or later' });
      } finally {
        signal.removeEventListener('abort', lose);
        await client?.close();
      }
      await wait(pauseMs, undefined, { signal }).catch(() => undefined);
    }
  }

  async #received(client: BrokerClient, ended: EndedJobs, signal: AbortSignal): Promise<void> {
    const { notices, unlisted } = await readNotices(client, ended);
    if (signal.aborted) return;
    this.#queue.add(notices, unlisted);
    this.#advance();
  }

  /** Starts the next notification, or sets the timer for it. One runs at a time. */
  #advance(): void {
    clearTimeout(this.#timer);
    const dueInMs = this.#queue.dueIn(performance.now());
    if (this.#config === undefined || this.#running !== undefined || dueInMs === null) return;
    if (dueInMs > 0) this.#timer = setTimeout(() => this.#advance(), dueInMs);
    else
      this.#running = this.#announce(this.#config).then(() => {
        this.#running = undefined;
        this.#advance();
      });
  }

  async #announce({ command, timeout_sec }: NotifyConfig): Promise<void> {
    const notice = this.#queue.take(performance.now());
    if (notice === undefined) return;
    const reason = await runNotifyProgram(noticeArguments(command, notice), timeout_sec * 1_000, this.#stop.signal);
    if (reason !== undefined) this.log('warn', 'notify.failed', { reason });
  }
}
