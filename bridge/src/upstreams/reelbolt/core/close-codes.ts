/**
 * Maps the gateway's close codes to the wait before the next dial, a message for the owner, and whether jobs are lost.
 */
import { backoffMs } from '@reelhost/daemon/backoff';
import { CLOSE_CODES, HELLO_SKEW_SEC } from '@reelhost/reelbolt-protocol';
import { between } from '../../../core/back-off.js';
import type { Problem } from './state.js';

/** How long to wait before the next dial, where a close code prescribes it. Milliseconds. */
export const REDIAL = {
  /**
   * The longest wait after close code 1001 (going away) or 4408 (heartbeat timeout). The wait is random, so that the
   * runners do not all dial at once.
   */
  promptMs: 5_000,
  /** After this many failures in a row, close codes 1001 and 4408 get the ordinary back-off. */
  promptCount: 5,
  /** The wait after close code 4409, which means that another connection has authenticated as this runner. */
  supersededMs: [60_000, 90_000],
  /**
   * The wait after a second close with 4409 (superseded). Its maximum plus that of `supersededMs` must stay below
   * `conflictWindowMs`. Otherwise two hosts that authenticate as one runner could keep replacing each other without
   * detecting the conflict.
   */
  supersededAgainMs: [420_000, 480_000],
  /**
   * The wait after close code 4429 (rate limited). Its upper bound doubles with each consecutive failure, up to
   * `rateLimitedCapMs`.
   */
  rateLimitedMs: [60_000, 120_000],
  rateLimitedCapMs: 600_000,
  /**
   * The wait after close code 4400 (bad hello), 4401 (unauthenticated) or 4403 (forbidden). It is long, because only a
   * person or an update can change the outcome.
   */
  refusedMs: [300_000, 600_000],
  /** The bridge stops dialling after this many closes with 4409 (superseded) within `conflictWindowMs`. */
  conflictCount: 3,
  conflictWindowMs: 600_000,
  /** The wait after a flood of invalid messages, if the bridge holds no lease. */
  floodedMs: [60_000, 120_000],
  /** If the clocks differ by more than this, a rejected signature is attributed to clock skew. */
  skewMs: HELLO_SKEW_SEC * 1_000,
} as const;

/**
 * A gateway closes a connection whose `hello` has not arrived within this time (specification: Connection handshake).
 */
const HELLO_TIMEOUT_MS = 10_000;

export type Verdict = {
  /** Milliseconds until the next dial. Null: the ordinary back-off. */
  readonly waitMs: number | null;
  readonly problem: Pick<Problem, 'code' | 'message'>;
  /** The runner has lost its leases, so its jobs must stop at once. */
  readonly dropJobs: boolean;
};

/** `attempt` counts failures in a row. `skewMs` is the local clock minus the gateway's. */
export type CloseFacts = {
  readonly attempt: number;
  readonly random: number;
  readonly skewMs: number | null;
  readonly identity: string;
  /** The text of the close frame, made printable. */
  readonly reason?: string;
  /** The time from the dial to the close, if the connection was closed before its `welcome`. */
  readonly handshakeMs?: number | undefined;
};

type Wait = (facts: CloseFacts) => number | null;

const promptWait: Wait = ({ attempt, random }) =>
  attempt < REDIAL.promptCount ? Math.round(random * REDIAL.promptMs) : null;
const refusedWait: Wait = ({ random }) => between(REDIAL.refusedMs, random);
const supersededWait: Wait = ({ random }) => between(REDIAL.supersededMs, random);
const rateLimitedWait: Wait = ({ attempt, random }) => {
  const [low, high] = REDIAL.rateLimitedMs;
  return between([low, backoffMs({ firstMs: high, maxMs: REDIAL.rateLimitedCapMs }, attempt)], random);
};

type Meaning = readonly [wait: Wait, code: Problem['code'], message: string];

const MEANINGS: Readonly<Record<number, Meaning>> = {
  [CLOSE_CODES.goingAway]: [promptWait, 'unreachable', 'the gateway restarts'],
  [CLOSE_CODES.heartbeatTimeout]: [promptWait, 'unreachable', 'the gateway missed our heartbeats'],
  [CLOSE_CODES.superseded]: [supersededWait, 'superseded', 'another connection with the same identity took over'],
  [CLOSE_CODES.rateLimited]: [rateLimitedWait, 'rate_limited', 'the gateway wants fewer connections'],
  [CLOSE_CODES.badHello]: [
    refusedWait,
    'incompatible',
    'the gateway does not speak this version of the protocol; update reelhost',
  ],
  [CLOSE_CODES.forbidden]: [refusedWait, 'forbidden', 'the organisation is disabled at the gateway'],
};

/** Interprets a close code (specification: Transport and envelope, close codes). */
export function verdictOf(code: number, facts: CloseFacts): Verdict {
  if (code === CLOSE_CODES.unauthenticated) return unauthenticated(facts);
  const [wait, problemCode, message] = meaningOf(code, facts);
  const quotedReason = quoted(facts);
  return {
    waitMs: wait(facts),
    problem: {
      code: problemCode,
      message: quotedReason === null || code === CLOSE_CODES.superseded ? message : `${message}; ${quotedReason}`,
    },
    dropJobs: code === CLOSE_CODES.superseded,
  };
}

function meaningOf(code: number, { handshakeMs = 0 }: CloseFacts): Meaning {
  // A gateway also closes with 4400 (bad hello) if `hello` is late. Use the normal back-off then, because every lease
  // would expire during the long wait that is meant for an incompatible gateway.
  if (code === CLOSE_CODES.badHello && handshakeMs >= HELLO_TIMEOUT_MS) {
    return [() => null, 'unreachable', 'the handshake with the gateway took too long'];
  }
  return MEANINGS[code] ?? [() => null, 'unreachable', `the connection was closed (${code})`];
}

/** Quotes the gateway's close reason. Returns null if the reason is empty or only names the close code. */
function quoted({ reason = '' }: CloseFacts): string | null {
  return ['', 'unauthenticated', 'forbidden'].includes(reason.trim()) ? null : `it says "${reason}"`;
}

function unauthenticated(facts: CloseFacts): Verdict {
  const { skewMs, identity } = facts;
  if (skewMs === null || Math.abs(skewMs) <= REDIAL.skewMs) {
    const why = quoted(facts) ?? 'it was revoked there, or one of them is mistyped here';
    const message = `the gateway does not accept ${identity}: ${why}`;
    return { waitMs: refusedWait(facts), problem: { code: 'revoked', message }, dropJobs: true };
  }
  const skew = `${Math.round(Math.abs(skewMs) / 1000)} s ${skewMs < 0 ? 'behind' : 'ahead of'}`;
  const message = `this host's clock is ${skew} the gateway's: check time synchronisation, the pairing is fine`;
  return { waitMs: null, problem: { code: 'clock_skew', message }, dropJobs: false };
}
