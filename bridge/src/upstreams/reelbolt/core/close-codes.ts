/** What a close code of the gateway means for the held jobs, for the next dial and for the owner of this computer. */
import { CLOSE_CODES, HELLO_SKEW_SEC } from '@reelhost/reelbolt-protocol';
import { between } from '../../../core/back-off.js';
import type { Problem } from './state.js';

/** How long to wait before the next dial, where a close code prescribes it. Milliseconds. */
export const REDIAL = {
  /** 1001 and 4408: soon, but not all runners in the same instant. */
  promptMs: 5_000,
  /** After this many failures in a row, 1001 and 4408 get the ordinary back-off. */
  promptCount: 5,
  /** 4409: another connection uses this identity. */
  supersededMs: [60_000, 90_000],
  /** After the second take-over. Both pauses of the other host together fit into `conflictWindowMs`. */
  supersededAgainMs: [420_000, 480_000],
  /** 4429: doubled with each failure in a row, up to the cap. */
  rateLimitedMs: [60_000, 120_000],
  rateLimitedCapMs: 600_000,
  /** 4400, 4401, 4403: only a person or an update can change the outcome. */
  refusedMs: [300_000, 600_000],
  /** This many take-overs within the window stop the dialling. */
  conflictCount: 3,
  conflictWindowMs: 600_000,
  /** After a flood of useless messages, while no lease runs. */
  floodedMs: [60_000, 120_000],
  /** A clock that is off by this much explains a refused signature. */
  skewMs: HELLO_SKEW_SEC * 1_000,
} as const;

/** A gateway closes a connection whose `hello` has not arrived within this time (Connection handshake). */
const HELLO_TIMEOUT_MS = 10_000;

export type Verdict = {
  /** Milliseconds until the next dial. Null: the ordinary back-off. */
  readonly waitMs: number | null;
  readonly problem: Pick<Problem, 'code' | 'message'>;
  /** We do not hold the jobs any more. Stop them at once. */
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
  const cap = Math.min(REDIAL.rateLimitedCapMs, high * 2 ** Math.min(attempt, 10));
  return between([low, Math.max(high, cap)], random);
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

/** Judges a close code (Transport and envelope, close codes). */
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
  // A gateway also sends 4400 for a late `hello`. The long wait for an incompatible gateway would then cost every lease.
  if (code === CLOSE_CODES.badHello && handshakeMs >= HELLO_TIMEOUT_MS) {
    return [() => null, 'unreachable', 'the handshake with the gateway took too long'];
  }
  return MEANINGS[code] ?? [() => null, 'unreachable', `the connection was closed (${code})`];
}

/** Null if the gateway gave no more than the name of the code. */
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
