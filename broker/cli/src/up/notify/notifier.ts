/**
 * Runs the command of `[notify]` when jobs end. It is a client of the broker in the process of `up`, so it cannot delay
 * or fail a job. The broker pushes the ends, and no timer runs while nothing waits. Without the table it does nothing.
 *
 * An end is stored as announced before its command starts, so a crash never repeats a notification. Each subscription
 * asks for the ends that have not been received yet.
 */
import { setTimeout as wait } from 'node:timers/promises';
import type { EndedJobs } from '@reelhost/protocol/internal';
import type { BrokerClient } from '@reelhost/sdk';
import { codeOf, connect } from '../../client/connect/connection.js';
import type { UpLog } from '../../client/state-dir/host-log.js';
import type { NotifyConfig } from '../../config/notify-table.js';
import { NoticeQueue, noticeArguments } from '../../core/notices.js';
import { type AnnouncedEnds, readAnnounced, storeAnnounced } from './announced-ends.js';
import { readNotices } from './ended-jobs.js';
import { runNotifyProgram } from './notify-program.js';

/** How long the last notification may delay the end of the host. */
const LAST_NOTICE_MS = 2_000;
const CONNECT_AGAIN_MS = 500;
const MAX_CONNECT_AGAIN_MS = 10_000;
/** Only a queue that never empties collects so many. */
const MAX_LATER_KEYS = 1_000;

export class Notifier {
  readonly #queue = new NoticeQueue({ burst: 1, intervalMs: 1 });
  readonly #stop = new AbortController();
  #config: NotifyConfig | undefined;
  /** Ends the subscription. */
  #subscription: AbortController | undefined;
  #timer: NodeJS.Timeout | undefined;
  #running: Promise<void> | undefined;
  #announced: AnnouncedEnds = { through: 0, later: [] };
  /** UTC ms of the latest end that is announced or in the queue. It never follows a clock that is set back. */
  #receivedThrough = 0;

  constructor(
    private readonly socket: string,
    private readonly stateDir: string,
    private readonly log: UpLog,
  ) {}

  /** Call it at the start and after each reload. Jobs that ended before it had a table are not announced. */
  configure(config: NotifyConfig | undefined): void {
    this.#config = config;
    if (config === undefined) {
      this.#subscription?.abort();
      this.#subscription = undefined;
      this.#queue.clear();
      this.#store(undefined);
    } else {
      this.#queue.setLimits({ burst: config.burst, intervalMs: config.interval_sec * 1_000 });
      if (this.#subscription === undefined) {
        const stored = readAnnounced(this.stateDir);
        this.#announced = stored ?? { through: Date.now() - 1, later: [] };
        this.#receivedThrough = this.#announced.through;
        if (stored === undefined) this.#store(this.#announced);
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
      // In the order of the pushes, so that `#receivedThrough` passes no end that is still being read.
      let reading = Promise.resolve();
      try {
        const onEvent = (event: string): unknown => event === 'client.disconnected' && lose();
        const connected = await connect(this.socket, 'notify', { reconnect: false, onEvent });
        client = connected;
        const onEnds = (ended: EndedJobs): void => {
          reading = reading.then(() => this.#received(connected, ended, signal));
        };
        await client.watchEnds(since, onEnds, this.#receivedThrough + 1);
        await lost;
        [since, pauseMs] = [Date.now(), CONNECT_AGAIN_MS];
      } catch (error) {
        if (codeOf(error) === 'unknown_message')
          return this.log('warn', 'notify.failed', { reason: 'it needs a broker of 0.4.0 or later' });
      } finally {
        signal.removeEventListener('abort', lose);
        await client?.close();
        await reading;
      }
      await wait(pauseMs, undefined, { signal }).catch(() => undefined);
    }
  }

  async #received(client: BrokerClient, ended: EndedJobs, signal: AbortSignal): Promise<void> {
    const { notices, unlisted } = await readNotices(client, ended);
    // Without a connection the jobs may not have been read. The next subscription reports them again.
    if (signal.aborted || !client.isConnected) return;
    const { later } = this.#announced;
    const fresh = notices.filter(({ key = '' }) => !later.includes(key));
    this.#queue.add(fresh, unlisted);
    this.#receivedThrough = Math.max(this.#receivedThrough, ended.last_ended_at ?? Date.now());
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
    const { through, later } = this.#announced;
    this.#announced =
      this.#queue.dueIn(performance.now()) === null
        ? { through: this.#receivedThrough, later: [] }
        : { through, later: [...later, notice.key ?? ''].slice(-MAX_LATER_KEYS) };
    this.#store(this.#announced);
    const reason = await runNotifyProgram(noticeArguments(command, notice), timeout_sec * 1_000, this.#stop.signal);
    if (reason !== undefined) this.log('warn', 'notify.failed', { reason });
  }

  /** A full disk must not silence the notifications, which may be about just that. */
  #store(announced: AnnouncedEnds | undefined): void {
    try {
      storeAnnounced(this.stateDir, announced);
    } catch (error) {
      this.log('warn', 'notify.failed', { reason: `cannot store what was announced: ${(error as Error).message}` });
    }
  }
}
