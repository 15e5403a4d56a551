/**
 * What happens while the database is away (docs/reference/gateway.md). Work that must not be lost waits here and is tried again.
 * One question a second finds out when the database is back, however many wait. Meanwhile runners work on: the gateway
 * vouches for their leases. Before anybody else goes on, it writes these leases down.
 *
 * A stall of this process counts as an outage: it may have held SQLite's lock, so that no gateway could renew a lease.
 */

import type { EventLog } from '@reelhost/daemon/bounded-log';
import type { GatewayClock } from '../clock.js';
import type { GatewayLimits } from '../core/limits.js';
import { DatabaseAway, DatabaseLocked } from './database.js';
import type { SparedDatabase } from './spared.js';

/** The first question follows soon, because most often only one connection broke. */
const [ASK_FIRST_MS, ASK_EVERY_MS] = [100, 1_000];
/** A gap this long between two rounds means that the process was stalled or suspended. */
const STALL_MS = 5_000;

export class Availability {
  #back: Promise<void> | undefined;
  #awaySince = 0;
  #calmUntil = 0;
  #lastRoundAt = Number.POSITIVE_INFINITY;

  /** `renewAll` gets the moment from which leases count as kept. */
  constructor(
    private readonly database: SparedDatabase,
    private readonly clock: GatewayClock,
    private readonly log: EventLog,
    private readonly limits: Pick<GatewayLimits, 'calmAfterOutageMs' | 'vouchForMs'>,
    private readonly renewAll: (since: number) => Promise<void>,
  ) {}

  /** The database does not answer now. */
  get isAway(): boolean {
    return this.#back !== undefined;
  }

  /** The database was away a short time ago. Runners renew first; nobody ends a lease. */
  get isCalm(): boolean {
    return this.isAway || this.#wasStalled || this.clock.now() < this.#calmUntil;
  }

  /** After a stall, sockets may be read before the next round runs. */
  get #wasStalled(): boolean {
    return this.clock.now() - this.#lastRoundAt > STALL_MS;
  }

  /** Call it about once a second. */
  noteRound(): void {
    if (this.#wasStalled) this.keepCalm();
    this.#lastRoundAt = this.clock.now();
  }

  /** Leases that end before this moment are over. After an outage none is: another gateway may not have renewed it yet. */
  get leasesOverAt(): number {
    return this.isCalm ? 0 : this.clock.now();
  }

  /** The database is away, but not for so long that leases may not be renewed without it. */
  get isVouching(): boolean {
    return this.isAway && this.clock.now() < this.#awaySince + this.limits.vouchForMs;
  }

  /** All gateways are locked out alike, so none can take a runner over, and none can give its jobs away. */
  get isLocked(): boolean {
    return this.isAway && this.database.isLocked;
  }

  /** Nobody ends a lease for a while. Runners renew first. */
  keepCalm(): void {
    this.#calmUntil = this.clock.now() + this.limits.calmAfterOutageMs;
  }

  /** Does the work, and does it again after each outage. Undefined once nobody wants it any more. */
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

  /** Does work for which nobody waits. Its failure must not end the process. */
  inBackground(what: string, work: () => Promise<unknown>): void {
    this.patiently(work, () => true).catch((cause: unknown) => {
      this.log('error', 'background.failed', { what, error: String(cause) });
    });
  }

  /** Notes that the database is away. Resolves when it is back. */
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
