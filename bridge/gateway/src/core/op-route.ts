/**
 * Decides which gateway serves an op (specification: Session ops). The database names the gateway to which the
 * session's runner last connected. An op waits for a disconnected runner until the lease expires, because the runner
 * may come back.
 */
import { isTerminal, type JobState } from './transitions.js';

/** What the database knows about a session. */
export interface KnownSession {
  readonly closedAt: number | null;
  readonly closeReason: string | null;
  readonly state: JobState;
  readonly leaseExpiresAt: number | null;
  readonly gatewayInstance: string | null;
  readonly address: string | null;
}

/** `here` means that this gateway serves the op, or waits for the runner to reconnect. */
export type OpRoute =
  | { readonly kind: 'here' }
  | { readonly kind: 'elsewhere'; readonly instance: string; readonly address: string | null }
  | { readonly kind: 'lost'; readonly reason: string }
  | { readonly kind: 'unknown' };

export function routeOf(session: KnownSession | undefined, instance: string, now: number): OpRoute {
  if (session === undefined) return { kind: 'unknown' };
  const { closedAt, closeReason, state, leaseExpiresAt, gatewayInstance, address } = session;
  if (closedAt !== null) return { kind: 'lost', reason: closeReason ?? 'closed' };
  if (isTerminal(state)) return { kind: 'lost', reason: 'closed' };
  if (leaseExpiresAt === null || leaseExpiresAt <= now) return { kind: 'lost', reason: 'lease_expired' };
  if (gatewayInstance === null || gatewayInstance === instance) return { kind: 'here' };
  return { kind: 'elsewhere', instance: gatewayInstance, address };
}
