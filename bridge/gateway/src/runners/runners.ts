/**
 * Tracks this gateway's connected runners and their jobs in memory. This state may lag behind the database, which alone
 * decides who holds a job. If a job has been lost meanwhile, the next write about it changes no row, and the job is
 * then removed from this state.
 */

import type { Connection, Held } from './connection.js';

export type { Held };

/** A held job with the connection that holds it. */
export interface InHand {
  readonly connection: Connection;
  readonly held: Held;
}

export class Runners {
  readonly #byKey = new Map<string, Connection>();
  readonly #byJob = new Map<string, InHand>();
  readonly #bySession = new Map<string, InHand>();
  /** The connections that may have free slots. The one that has waited longest for a job comes first. */
  readonly free = new Set<Connection>();
  /** The keys of the paused runners of all replicas. */
  #paused: ReadonlySet<string> = new Set();
  #slotLimits: ReadonlyMap<string, number> = new Map();
  readonly #spared = new Set<{ readonly runnerKey: string; readonly jobId: string; readonly until: number }>();

  /** The welcomed connections. */
  get all(): Connection[] {
    return [...this.#byKey.values()];
  }

  get held(): InHand[] {
    return [...this.#byJob.values()];
  }

  ofKey(runnerKey: string): Connection | undefined {
    return this.#byKey.get(runnerKey);
  }

  ofJob(jobId: string): InHand | undefined {
    return this.#byJob.get(jobId);
  }

  ofSession(sessionId: string): InHand | undefined {
    return this.#bySession.get(sessionId);
  }

  add(runnerKey: string, connection: Connection): void {
    this.#byKey.set(runnerKey, connection);
    connection.isPaused = this.#paused.has(runnerKey);
    connection.slotLimit = this.#slotLimits.get(runnerKey);
    for (const each of this.#spared) if (each.runnerKey === runnerKey) connection.spare(each.jobId, each.until);
  }

  /**
   * Withholds the job from the runner until the given time, even if the runner reconnects. At that time, call the
   * returned function to remove the entry.
   */
  spare(runnerKey: string, jobId: string, until: number): () => void {
    const entry = { runnerKey, jobId, until };
    this.#spared.add(entry);
    this.ofKey(runnerKey)?.spare(jobId, until);
    return () => this.#spared.delete(entry);
  }

  /** Replaces the limits on the runners' numbers of jobs. A runner without an entry may use all its slots. */
  limitSlots(limits: ReadonlyMap<string, number>): void {
    const affected = [...this.#slotLimits.keys(), ...limits.keys()];
    this.#slotLimits = limits;
    for (const key of affected) {
      const connection = this.#byKey.get(key);
      if (connection === undefined) continue;
      connection.slotLimit = limits.get(key);
      if (connection.freeSlots > 0) this.free.add(connection);
    }
  }

  /** Replaces the set of paused runners, and notifies those whose state has changed. */
  pause(paused: ReadonlySet<string>): void {
    if (paused.size === 0 && this.#paused.size === 0) return;
    this.#paused = paused;
    for (const [key, connection] of this.#byKey) {
      connection.isPaused = paused.has(key);
      connection.announcePause();
      if (connection.freeSlots > 0) this.free.add(connection);
    }
  }

  /** Forgets a closed connection. Its jobs keep their leases in the database. */
  remove(runnerKey: string, connection: Connection): void {
    if (this.#byKey.get(runnerKey) === connection) this.#byKey.delete(runnerKey);
    this.free.delete(connection);
    for (const held of [...connection.held.values()]) this.drop(held.hold.jobId, connection);
  }

  take(connection: Connection, held: Held): void {
    const inHand = { connection, held };
    connection.take(held);
    this.#byJob.set(held.hold.jobId, inHand);
    if (held.sessionId !== undefined) this.#bySession.set(held.sessionId, inHand);
  }

  /** Stops routing ops to the session. Its job stays assigned until it ends. */
  closeSession(sessionId: string): void {
    this.#bySession.delete(sessionId);
  }

  /**
   * Removes a job from its runner, and returns the removed entry. If `of` is given, the job is removed only from that
   * connection, and stays with any other that holds it now.
   */
  drop(jobId: string, of?: Connection): InHand | undefined {
    const inHand = this.#byJob.get(jobId);
    of?.drop(jobId);
    if (inHand === undefined || (of !== undefined && inHand.connection !== of)) return undefined;
    inHand.connection.drop(jobId);
    this.#byJob.delete(jobId);
    const { sessionId } = inHand.held;
    if (sessionId !== undefined) this.#bySession.delete(sessionId);
    return inHand;
  }
}
