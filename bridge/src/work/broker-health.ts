/** Probes the broker's health, and closes the sessions that an earlier bridge process has left open. */

import { type BrokerClient, BrokerError } from '@reelhost/sdk';
import { LEASE_LOST } from '../core/work.js';
import { TRANSIENT_CODES, within } from './broker-replies.js';

const PROBE_TIMEOUT_MS = 4_000;

/**
 * The result of a health check. The broker is `full` if it cannot write its journal, and `silent` if it is disconnected
 * or does not answer. `lowSpace` gives the free bytes while the broker reports low disk space, and is otherwise null.
 */
export type BrokerHealth = {
  readonly state: 'alive' | 'full' | 'silent';
  readonly lowSpace: number | null;
  readonly isHostTaken?: boolean;
  readonly isHostBusy?: boolean;
};

/** The fields of the broker's statistics that the probe reads. */
type Stats = {
  readonly host_taken?: boolean;
  readonly host_busy?: boolean;
  readonly journal?: { readonly degraded?: unknown } | null;
  readonly space?: { readonly low?: boolean; readonly free_bytes?: number } | null;
};
/** A session as the broker lists it. */
export type Inspected = { readonly session_id: string; readonly labels?: { readonly owner?: unknown } | null } | null;

/** Checks the broker's health with one request. The promise never rejects. */
export async function probeBroker(client: BrokerClient | null): Promise<BrokerHealth> {
  if (client === null || !client.isConnected) return { state: 'silent', lowSpace: null };
  try {
    const { journal, space, host_taken, host_busy } = ((await within(client.inspect('stats'), PROBE_TIMEOUT_MS)).data ??
      {}) as Stats;
    const lowSpace = space?.low === true ? (space.free_bytes ?? 0) : null;
    return {
      state: journal?.degraded == null ? 'alive' : 'full',
      lowSpace,
      isHostTaken: host_taken === true,
      isHostBusy: host_busy === true,
    };
  } catch (error) {
    const isAlive = error instanceof BrokerError && !TRANSIENT_CODES.has(error.code);
    return { state: isAlive ? 'alive' : 'silent', lowSpace: null };
  }
}

/**
 * Closes each open session that is labelled with one of `owners`, unless `isHeld` says that a job still uses it.
 * @returns the number of closed sessions @throws BrokerError
 */
export async function sweepSessions(
  client: BrokerClient,
  owners: readonly unknown[],
  isHeld: (localId: string) => boolean,
): Promise<number> {
  let swept = 0;
  let cursor: string | undefined;
  do {
    const page = await client.inspect('sessions', { state: 'open', limit: 500, cursor });
    for (const session of page.data as Inspected[]) {
      if (session === null || !owners.includes(session.labels?.owner) || isHeld(session.session_id)) continue;
      await client.closeSession(session.session_id, { graceMs: 0, reason: LEASE_LOST });
      swept += 1;
    }
    cursor = page.nextCursor ?? undefined;
  } while (cursor !== undefined);
  return swept;
}
