/** Polls until the owner has decided about a request to pair (RFC 8628, section 3.5). */
import type { Grant, Polled } from './platform-api.js';

/** The dependencies of the polling loop. */
export interface Polling {
  readonly poll: () => Promise<Polled>;
  readonly now: () => number;
  readonly sleep: (ms: number) => Promise<void>;
  /** Receives the reason for the first failure in a series of failed polls. */
  readonly onFailure: (why: string) => void;
}

/** The final result of polling. `failed` means that the time is up, and the platform's decision is unknown. */
export type Decision = Exclude<Polled, { kind: 'pending' | 'slowDown' }>;

const SLOW_DOWN_MS = 5_000;

/**
 * Polls until there is a decision. It polls once more after the request has expired, because the platform still
 * delivers an approval that was given at the last second.
 */
export async function awaitDecision(
  grant: Pick<Grant, 'intervalMs' | 'expiresAt'>,
  polling: Polling,
): Promise<Decision> {
  let { intervalMs } = grant;
  let hasFailed = false;
  for (;;) {
    await polling.sleep(intervalMs);
    const isLast = polling.now() >= grant.expiresAt;
    const polled = await polling.poll();
    switch (polled.kind) {
      case 'approved':
      case 'refused':
      case 'denied':
      case 'expired':
        return polled;
      case 'failed':
        if (isLast) return polled;
        if (!hasFailed) polling.onFailure(polled.why);
        break;
      case 'slowDown':
        intervalMs += SLOW_DOWN_MS;
        break;
      case 'pending':
        break;
    }
    if (isLast) return { kind: 'expired' };
    hasFailed = polled.kind === 'failed';
  }
}
