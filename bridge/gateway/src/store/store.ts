/**
 * Opens the tables that hold the gateways' state. The database is the source of truth, so a gateway may stop at any
 * time and another one can continue its work.
 */
import { AttemptTable } from './attempts.js';
import { Queue } from './claims.js';
import type { Database } from './database.js';
import { DeviceTable } from './devices.js';
import { DutyTable } from './duties.js';
import { FailureTable } from './failures.js';
import { FleetTable } from './fleet.js';
import { HistoryTable } from './history.js';
import { JobTable } from './jobs.js';
import { LinkTable } from './links.js';
import { migrate } from './migrations.js';
import { PageSessionTable } from './page-sessions.js';
import { sharedKey } from './secrets.js';
import { SenderTable } from './senders.js';
import { SessionTable } from './sessions.js';

/** One gateway's view of the database. */
export class Store {
  readonly jobs: JobTable;
  readonly attempts: AttemptTable;
  readonly sessions: SessionTable;
  readonly queue: Queue;
  readonly links: LinkTable;
  readonly devices: DeviceTable;
  readonly senders: SenderTable;
  readonly duties: DutyTable;
  readonly fleet: FleetTable;
  readonly failures: FailureTable;
  readonly history: HistoryTable;
  readonly pageSessions: PageSessionTable;

  private constructor(
    readonly database: Database,
    readonly instance: string,
    slotsPerOrg: number,
    /** The key that signs job tokens. All gateways of a database share it. */
    readonly tokenKey: Uint8Array,
  ) {
    this.jobs = new JobTable(database, instance);
    this.attempts = new AttemptTable(database);
    this.sessions = new SessionTable(database, instance);
    this.queue = new Queue(database, instance, slotsPerOrg);
    this.links = new LinkTable(database, instance);
    this.devices = new DeviceTable(database, instance);
    this.senders = new SenderTable(database);
    this.duties = new DutyTable(database, instance);
    this.fleet = new FleetTable(database);
    this.failures = new FailureTable(database, instance);
    this.history = new HistoryTable(database);
    this.pageSessions = new PageSessionTable(database);
  }

  /**
   * Creates or migrates the tables, and returns the store. `instance` names this gateway process. If several gateways
   * share the database, each needs a new name at every start.
   * @throws {DatabaseAway} or another error if the database cannot be used
   */
  static async open(database: Database, instance: string, slotsPerOrg: number, now: number): Promise<Store> {
    await migrate(database, now);
    return new Store(database, instance, slotsPerOrg, await sharedKey(database, 'job tokens'));
  }
}
