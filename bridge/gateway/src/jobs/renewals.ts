/**
 * Renews the leases of jobs when their runners send heartbeats. The renewals of all runners are written together, a few
 * times a second, because one statement for hundreds of leases costs no more than a few statements for one lease each.
 * A runner without jobs needs no write.
 */

import type { Context } from '../context.js';
import type { Connection } from '../runners/connection.js';
import type { Held, Runners } from '../runners/runners.js';
import type { Availability } from '../store/availability.js';
import { DatabaseAway } from '../store/database.js';
import type { JobsInHand } from './jobs-in-hand.js';

interface Request {
  readonly held: readonly Held[];
  readonly written: (renewed: ReadonlySet<string>) => void;
}

interface RenewalsParts extends Context {
  readonly runners: Runners;
  readonly availability: Availability;
  readonly jobsInHand: JobsInHand;
}

export class Renewals {
  /** The pending renewals. More may be appended while a write is in progress. */
  #requests: Request[] = [];
  #isWriting = false;
  #wroteAt = Number.NEGATIVE_INFINITY;

  constructor(private readonly parts: RenewalsParts) {}

  /**
   * Renews the leases of the `held` jobs for one heartbeat, and then calls `reply` to answer it. A runner's heartbeats
   * are answered in order. Jobs whose leases could not be renewed are removed from the connection.
   */
  answer(connection: Connection, held: readonly Held[], reply: (isRenewed: (held: Held) => boolean) => void): void {
    connection.lateAnswers += 1;
    const written =
      held.length === 0
        ? Promise.resolve(new Set<string>())
        : new Promise<ReadonlySet<string>>((resolve) => {
            this.#requests.push({ held, written: resolve });
            this.#writeSoon();
          });
    connection.answers = connection.answers.then(async () => {
      const renewed = await written;
      for (const { hold } of held) if (!renewed.has(hold.jobId)) this.parts.jobsInHand.lose(connection, hold.jobId);
      connection.lateAnswers -= 1;
      reply(({ hold }) => renewed.has(hold.jobId));
    });
  }

  /** Renews the leases of all connected runners after an outage, including those that expired after `since`. */
  async renewAll(since: number): Promise<void> {
    await this.#write(
      this.parts.runners.held.map(({ held }) => held),
      since,
    );
  }

  #writeSoon(): void {
    if (this.#isWriting) return;
    this.#isWriting = true;
    const { clock, limits } = this.parts;
    const next = this.#wroteAt + limits.renewEveryMs;
    const write = (): void => this.parts.availability.inBackground('renewals', () => this.#writeAll());
    if (next <= clock.now()) write();
    else clock.at(next, write);
  }

  async #writeAll(): Promise<void> {
    const requests = [...this.#requests];
    // Renew each job only once, although several heartbeats may list it.
    const all = [...new Set(requests.flatMap(({ held }) => held))];
    try {
      const renewed = await this.#write(all, this.parts.clock.now()).catch((cause) => this.#vouch(all, cause));
      this.#requests = this.#requests.slice(requests.length);
      for (const { written } of requests) written(renewed);
    } catch (cause) {
      // Pass a database outage on to the caller, which retries the write afterwards with all renewals queued by then.
      if (cause instanceof DatabaseAway) throw cause;
      this.parts.log('error', 'renewals.failed', { error: String(cause) });
    }
    this.#wroteAt = this.parts.clock.now();
    this.#isWriting = false;
    if (this.#requests.length > 0) this.#writeSoon();
  }

  /**
   * Renews leases in memory for the first `vouchForMs` of a database outage, so that a database restart stops no job.
   * If another gateway still reaches the database and reassigns a job, the next write reveals that, and the runner
   * stops the job. Rethrows `cause` if it is not an outage, or the outage has lasted longer.
   */
  #vouch(all: readonly Held[], cause: unknown): ReadonlySet<string> {
    const { availability, clock, limits } = this.parts;
    if (cause instanceof DatabaseAway) void availability.note(cause);
    if (!(cause instanceof DatabaseAway) || !availability.isVouching) throw cause;
    for (const held of all) held.leaseEndsAt = clock.now() + limits.leaseMs;
    return new Set(all.map(({ hold }) => hold.jobId));
  }

  async #write(all: readonly Held[], notBefore: number): Promise<ReadonlySet<string>> {
    const { store, clock, limits } = this.parts;
    if (all.length === 0) return new Set();
    const leaseEndsAt = clock.now() + limits.leaseMs;
    const renewals = all.map(({ hold, progress }) => ({ ...hold, progress }));
    const renewed = await store.links.renew(renewals, leaseEndsAt, notBefore);
    for (const held of all) if (renewed.has(held.hold.jobId)) held.leaseEndsAt = leaseEndsAt;
    return renewed;
  }
}
