/**
 * Handles database outages (docs/reference/gateway.md). Work that must not be lost waits here and is retried. A single
 * probe, about once a second, detects the end of the outage. Meanwhile the gateway renews its runners' leases in
 * memory, and it stores them before the waiting work continues.
 *
 * A stall of this process counts as an outage: it may have held SQLite's lock, so that no gateway could renew a lease.
 */

import type { EventLog } from '@reelhost/daemon/log/bounded-log';
import type { GatewayClock } from '../clock.js';
import type { GatewayLimits } from '../core/limits.js';
import { DatabaseAway, DatabaseLocked } from './database.js';
import type { SparedDatabase } from './spared.js';

/**
 * The delays between probes of an unavailable database. The first is shorter, because usually only one connection has
 * broken.
 */
const [ASK_FIRST_MS, ASK_EVERY_MS] = [100, 1_000];
/** A gap this long between two maintenance rounds means that the process was stalled or suspended. */
const STALL_MS = 5_000;

export class Availability {
  #back: Promise<void> | undefined;
  #awaySince = 0;
  #calmUntil = 0;
  #lastRoundAt = Number.POSITIVE_INFINITY;

  /** `renewAll` is called when an outage ends, and receives the time at which it began. */
  constructor(
    private readonly database: SparedDatabase,
    private readonly clock: GatewayClock,
    private readonly log: EventLog,
    private readonly limits: Pick<GatewayLimits, 'calmAfterOutageMs' | 'vouchForMs'>,
    private readonly renewAll: (since: number) => Promise<void>,
  ) {}

  /** Whether the database is unavailable now. */
  get isAway(): boolean {
    return this.#back !== undefined;
  }

  /** Whether an outage or stall, or the grace period after it, is in progress. No lease may expire meanwhile. */
  get isCalm(): boolean {
    return this.isAway || this.#wasStalled || this.clock.now() < this.#calmUntil;
  }

  /**
   * Whether this process has just been stalled. It is computed from the clock instead of being set by
   * {@link noteRound}, because after a stall the runners' messages may be handled before the next maintenance round.
   */
  get #wasStalled(): boolean {
    return this.clock.now() - this.#lastRoundAt > STALL_MS;
  }

  /** Records a maintenance round, and starts a grace period after a stall. Call this about once a second. */
  noteRound(): void {
    if (this.#wasStalled) this.keepCalm();
    this.#lastRoundAt = this.clock.now();
  }

  /**
   * The time before which leases count as expired. It is 0 during an outage and its grace period, because another
   * gateway may not have stored its renewals yet.
   */
  get leasesOverAt(): number {
    return this.isCalm ? 0 : this.clock.now();
  }

  /** Whether leases may be renewed in memory, which is so for the first `vouchForMs` of an outage. */
  get isVouching(): boolean {
    return this.isAway && this.clock.now() < this.#awaySince + this.limits.vouchForMs;
  }

  /**
   * Whether the outage is due to another process holding SQLite's write lock. The lock blocks all gateways, so no other
   * gateway can take over a runner or reassign its jobs meanwhile.
   */
  get isLocked(): boolean {
    return this.isAway && this.database.isLocked;
  }

  /** Starts a grace period in which no lease expires, so that runners can renew first. */
  keepCalm(): void {
    this.#calmUntil = this.clock.now() + this.limits.calmAfterOutageMs;
  }

  /** Runs `work`, and retries it after each outage. Returns undefined once `isWanted` returns false. */
  async patiently<T>(work: () => Promise<T>, isWanted: () => boolean): Promise<T | undefined> {
    while (isWanted()) {
      try {
        return await work();
      } catch (cause) {
        if (!(cause instanceof DatabaseAway)) throw cause;
        await this.note(cause);
      }
    }
    return undefined;
  }

  /** Runs `work` in the background, and retries it after each outage. Other errors are logged, not thrown. */
  inBackground(what: string, work: () => Promise<unknown>): void {
    this.patiently(work, () => true).catch((cause: unknown) => {
      this.log('error', 'background.failed', { what, error: String(cause) });
    });
  }

  /** Records that the database is unavailable. Resolves when the outage is over. */
  note(cause: DatabaseAway): Promise<void> {
    if (this.#back === undefined) {
      this.#spare(cause);
      this.#awaySince = this.clock.now();
      this.log('warn', 'database.away', { reason: cause.message });
      this.#back = this.#return();
    }
    return this.#back;
  }

  #spare(cause: unknown): void {
    this.database.isAway = true;
    this.database.isLocked = cause instanceof DatabaseLocked;
  }

  async #return(): Promise<void> {
    for (let pauseMs = ASK_FIRST_MS; ; pauseMs = ASK_EVERY_MS) {
      const wait = pauseMs * (0.5 + Math.random());
      await new Promise<void>((resolve) => this.clock.at(this.clock.now() + wait, resolve));
      try {
        await this.database.probe();
        this.database.isAway = false;
        await this.renewAll(this.#awaySince);
        this.log('info', 'database.back', { awayMs: this.clock.now() - this.#awaySince });
        this.keepCalm();
        this.#back = undefined;
        return;
      } catch (cause) {
        this.#spare(cause);
        if (!(cause instanceof DatabaseAway)) this.log('error', 'database.failed', { error: String(cause) });
      }
    }
  }
}
