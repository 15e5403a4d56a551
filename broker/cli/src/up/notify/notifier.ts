/**
 * Runs the command of `[notify]`, if that table exists. The notifier lives in the process of `up` and is only a client
 * of the broker, so it cannot delay or fail a job. The broker pushes ended jobs, so while no notice is pending, only
 * the checks for `unhealthy` need a timer.
 *
 * A job is stored as announced before the command starts, so a crash never repeats a notification.
 */
import type { NotifyConfig } from '../../config/notify-table.js';
import { type Ends, type Notice, NoticeQueue, nextWanted, noticeArguments, wantedEnds } from '../../core/notices.js';
import { type AnnouncedEnds, readAnnounced, storeAnnounced } from './announced-ends.js';
import { storeCounted } from './counted-ends.js';
import { EndFeed } from './end-feed.js';
import { HealthWatch } from './health-watch.js';
import { IdleWatch } from './idle-watch.js';
import { type NotifyHost, tryToStore } from './notify-host.js';
import { runNotifyProgram } from './notify-program.js';

/** How long the last notifications may delay the end of the host. */
const LAST_NOTICE_MS = 2_000;
/** How long the notice about a component that was given up may delay the host's end. No later start repeats it. */
const GIVEN_UP_NOTICE_MS = 10_000;
/** The maximum number of keys in `AnnouncedEnds.later`. Only a queue of notices that never empties collects so many. */
const MAX_LATER_KEYS = 1_000;

export class Notifier {
  readonly #queue = new NoticeQueue({ burst: 1, intervalMs: 1 });
  /** The notices of `idle` and `unhealthy`. They bypass the rate limit, and wait only for a running command. */
  #urgent: Notice[] = [];
  #givenUp: Promise<Notice | undefined> | undefined;
  readonly #stop = new AbortController();
  #config: NotifyConfig | undefined;
  #feed: EndFeed | undefined;
  #idle: IdleWatch | undefined;
  #health: HealthWatch | undefined;
  #timer: NodeJS.Timeout | undefined;
  #running: Promise<void> | undefined;
  #announced: AnnouncedEnds = { through: 0, later: [], wantedSince: {} };

  constructor(private readonly host: NotifyHost) {}

  /** Call it at the start and after each reload. Jobs that ended before `[notify]` was configured are not announced. */
  configure(config: NotifyConfig | undefined): void {
    const on = config?.on ?? [];
    this.#config = config;
    this.#queue.keep(on);
    this.#urgent = this.#urgent.filter(({ state }) => on.includes(state));
    this.#watchEnds(config);
    this.#watchHost(on);
    this.#advance();
  }

  /**
   * Prepares the `unhealthy` notice, which {@link end} sends, about a component whose failure ends the host. The
   * promise resolves when the host's problems have been read. Returns undefined if no such notice is wanted.
   */
  noteGivenUp(name: string): Promise<void> | undefined {
    if (!this.host.isStopping()) this.#givenUp ??= this.#health?.lastNotice(name);
    return this.#givenUp?.then(() => undefined);
  }

  /**
   * Stops watching the host, and sends the notices that are still queued, within a time limit. If several ended jobs
   * have not been announced yet, they are combined into one summary notice.
   */
  async end(): Promise<void> {
    this.#feed?.close();
    this.#idle?.end();
    this.#health?.end();
    const config = this.#config;
    this.#config = undefined;
    clearTimeout(this.#timer);
    const deadline = setTimeout(() => this.#stop.abort(), LAST_NOTICE_MS);
    await this.#running;
    this.#queue.exhaust(performance.now());
    while (config !== undefined && !this.#stop.signal.aborted && this.#dueIn() !== null) await this.#announce(config);
    clearTimeout(deadline);
    if (config === undefined) return;
    // Store the end time of the latest job. Otherwise every later start would fetch the jobs that needed no notice once
    // more.
    if (this.#feed?.through !== this.#announced.through) this.#store();
    const givenUp = await this.#givenUp;
    if (givenUp !== undefined) await this.#run(config, givenUp, AbortSignal.timeout(GIVEN_UP_NOTICE_MS));
  }

  #watchEnds(config: NotifyConfig | undefined): void {
    const { stateDir } = this.host;
    if (config === undefined) {
      this.#feed?.close();
      this.#feed = undefined;
      tryToStore(this.host, () => storeAnnounced(stateDir, undefined));
      return;
    }
    this.#queue.setLimits({ burst: config.burst, intervalMs: config.interval_sec * 1_000 });
    const before = this.#feed === undefined ? readAnnounced(stateDir) : this.#announced;
    const wantedSince = nextWanted(before?.wantedSince, config.on, Date.now());
    this.#announced = { through: Date.now() - 1, later: [], ...before, wantedSince };
    this.#feed ??= new EndFeed(this.host, this.#announced.through, (ends) => this.#received(ends));
    if (JSON.stringify(wantedSince) !== JSON.stringify(before?.wantedSince)) this.#store();
  }

  #watchHost(on: NotifyConfig['on']): void {
    const announce = (notice: Notice): void => {
      this.#urgent.push(notice);
      this.#advance();
    };
    if (on.includes('idle')) this.#idle ??= new IdleWatch(this.host, announce);
    else {
      this.#idle?.end();
      this.#idle = undefined;
      tryToStore(this.host, () => storeCounted(this.host.stateDir, undefined));
    }
    if (on.includes('unhealthy')) this.#health ??= new HealthWatch(this.host, announce);
    else {
      this.#health?.end();
      this.#health = undefined;
    }
  }

  #received(ends: Ends): void {
    const { later, wantedSince } = this.#announced;
    const { notices, unlisted } = wantedEnds(ends, wantedSince, Date.now());
    const fresh = notices.filter(({ key = '' }) => !later.includes(key));
    this.#queue.add(fresh, unlisted);
    this.#advance();
  }

  #dueIn(): number | null {
    return this.#urgent.length > 0 ? 0 : this.#queue.dueIn(performance.now());
  }

  /** Starts the next notification, or sets the timer for it. One runs at a time. */
  #advance(): void {
    clearTimeout(this.#timer);
    const dueInMs = this.#dueIn();
    if (this.#config === undefined || this.#running !== undefined || dueInMs === null) return;
    if (dueInMs > 0) this.#timer = setTimeout(() => this.#advance(), dueInMs);
    else
      this.#running = this.#announce(this.#config).then(() => {
        this.#running = undefined;
        this.#advance();
      });
  }

  async #announce(config: NotifyConfig): Promise<void> {
    const notice = this.#urgent.shift() ?? this.#takeEnd();
    if (notice !== undefined) await this.#run(config, notice, this.#stop.signal);
  }

  #takeEnd(): Notice | undefined {
    const notice = this.#queue.take(performance.now());
    if (notice === undefined) return undefined;
    const later = [...this.#announced.later, notice.key ?? ''].slice(-MAX_LATER_KEYS);
    this.#announced = { ...this.#announced, later };
    this.#store();
    return notice;
  }

  async #run({ command, timeout_sec }: NotifyConfig, notice: Notice, stop: AbortSignal): Promise<void> {
    const reason = await runNotifyProgram(noticeArguments(command, notice), timeout_sec * 1_000, stop);
    if (reason !== undefined) this.host.log('warn', 'notify.failed', { reason });
  }

  /**
   * Stores which ended jobs have been announced. If no notice is pending, the time `through` advances to cover them
   * all, and the list of their keys is emptied.
   */
  #store(): void {
    const through = this.#feed?.through ?? 0;
    if (this.#queue.dueIn(performance.now()) === null && through > this.#announced.through)
      this.#announced = { ...this.#announced, through, later: [] };
    tryToStore(this.host, () => storeAnnounced(this.host.stateDir, this.#announced));
  }
}
