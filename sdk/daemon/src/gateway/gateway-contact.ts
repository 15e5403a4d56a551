/**
 * Records in `gateway-answers/` when a gateway last answered this host. If a gateway has answered before, a failed
 * request means an outage and not a mistyped address, and the record shows this even after a restart. The start of an
 * outage is not recorded, because the gateway's state is unknown while no request is sent.
 */
import { readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { makePrivateFolder } from '../fs/private-folder.js';
import { writeWhole } from '../fs/whole-file.js';
import type { GatewayOutage } from './gateway-outage.js';

const RECORD_EVERY_MS = 10_000;
/**
 * Once the gateway has answered this process, failures count as an outage only after this long, because a proxy may cut
 * a single request.
 */
const OUTAGE_AFTER_MS = 1_000;

/** Returns when the gateway last answered, in Unix milliseconds, or undefined without a readable record. */
export function lastAnswerOf(stateDir: string, gateway: string): number | undefined {
  try {
    return Date.parse(readFileSync(recordOf(stateDir, gateway), 'utf8').trim()) || undefined;
  } catch {
    return undefined;
  }
}

/** Receives the outcome of an engine client's requests, updates the record, and notifies jobs of an outage. */
export class GatewayContact {
  outage: GatewayOutage | undefined;
  readonly #listeners = new Set<(outage: GatewayOutage | undefined) => void>();
  #answeredAt: number | undefined;
  #recordedAt = 0;
  #failingSince: number | undefined;

  /** @param countsFrom Unix milliseconds. {@link isKnown} ignores a recorded answer from before this time */
  constructor(
    private readonly stateDir: string | undefined,
    private readonly gateway: string,
    public countsFrom: number = 0,
  ) {}

  get isKnown(): boolean {
    return this.#answeredAt !== undefined || (this.#recorded() ?? -1) >= this.countsFrom;
  }

  /**
   * Calls `listener` for each failed request during an outage, and with undefined when the outage ends.
   * @returns a function that unsubscribes the listener
   */
  watch(listener: (outage: GatewayOutage | undefined) => void): () => void {
    this.#listeners.add(listener);
    return () => void this.#listeners.delete(listener);
  }

  answered(now: number = Date.now()): void {
    this.#answeredAt = now;
    this.#failingSince = undefined;
    if (this.outage !== undefined || Math.abs(now - this.#recordedAt) >= RECORD_EVERY_MS) this.#record(now);
    if (this.outage !== undefined) this.#notify(undefined);
  }

  failed(why: string, now: number = Date.now()): void {
    this.#failingSince ??= now;
    const own = this.#answeredAt;
    if (own !== undefined && Math.abs(now - this.#failingSince) < OUTAGE_AFTER_MS) return;
    const recorded = this.#recorded();
    const isNewer = own !== undefined && own > (recorded ?? 0);
    if (isNewer) this.#record(own);
    this.#notify({ gateway: addressOf(this.gateway), why, answeredAt: isNewer ? own : recorded });
  }

  #notify(outage: GatewayOutage | undefined): void {
    this.outage = outage;
    for (const listener of this.#listeners) listener(outage);
  }

  #recorded(): number | undefined {
    return this.stateDir === undefined ? undefined : lastAnswerOf(this.stateDir, this.gateway);
  }

  #record(at: number): void {
    if (this.stateDir === undefined) return;
    this.#recordedAt = at;
    try {
      const file = recordOf(this.stateDir, this.gateway);
      makePrivateFolder(dirname(file));
      writeWhole(file, `${new Date(at).toISOString()}\n`);
    } catch {
      // Ignore the failure, because a full disk must not fail the request. A later answer writes the record.
    }
  }
}

function addressOf(gateway: string): string {
  const { origin, pathname } = new URL(gateway);
  return origin + pathname.replace(/\/$/, '');
}

function recordOf(stateDir: string, gateway: string): string {
  // Load `node:crypto` only here, because a static import would slow the start of every command.
  const { hash } = process.getBuiltinModule('node:crypto');
  return join(stateDir, 'gateway-answers', hash('sha256', addressOf(gateway)));
}
