/**
 * What happens while the database is away (docs/guides/gateway.md). Work that must not be lost waits here and is tried again.
 * One question a second finds out when the database is back, however many wait. Meanwhile runners work on: the gateway
 * vouches for their leases. Before anybody else goes on, it writes these leases down.
 */

import type { EventLog } from '@reelhost/daemon/bounded-log';
import type { GatewayClock } from '../clock.js';
import type { GatewayLimits } from '../core/limits.js';
import { DatabaseAway } from './database.js';
import type { SparedDatabase } from './spared.js';

/** The first question follows soon, because most often only one connection broke. */
const [ASK_FIRST_MS, ASK_EVERY_MS] = [100, 1_000];

export class Availability {
  #back: Promise<void> | undefined;
  #awaySince = 0;
  #calmUntil = 0;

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
    return this.isAway || this.clock.now() < this.#calmUntil;
  }

  /** Leases that end before this moment are over. After an outage none is: another gateway may not have renewed it yet. */
  get leasesOverAt(): number {
    return this.isCalm ? 0 : this.clock.now();
  }

  /** The database is away, but not for so long that leases may not be renewed without it. */
  get isVouching(): boolean {
    return this.isAway && this.clock.now() < this.#awaySince + this.limits.vouchForMs;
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
      this.database.isAway = true;
      this.#awaySince = this.clock.now();
      this.log('warn', 'database.away', { reason: cause.message });
      this.#back = this.#return();
    }
    return this.#back;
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
        this.database.isAway = true;
        if (!(cause instanceof DatabaseAway)) this.log('error', 'database.failed', { error: String(cause) });
      }
    }
  }
}
