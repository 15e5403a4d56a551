/**
 * Decides, as a pure state machine, when a connection to a broker dials, sends its handshake (`greet`), prepares (an
 * executor registers its tasks) and is up. After a lost connection it backs off (`resting`) and dials again. link.ts
 * performs the effects.
 *
 * Only the input `stopped` or a permanent refusal ends the machine. The backoff grows with each failed dial. It also
 * grows if a connection ends soon after its handshake, because the broker may have closed it over a message that we
 * would send again. The usual sequence is: started → dial → opened → greet → greeted → prepare → prepared (up) → lost
 * (down) → rest → dial …
 */

/** The phases of a link. */
export type LinkPhase = 'idle' | 'dialing' | 'greeting' | 'preparing' | 'up' | 'resting' | 'ended';

/** The state of the machine. */
export interface LinkState {
  readonly phase: LinkPhase;
  /**
   * The number of failed dials and lost connections since a connection was last good. A connection is good once it has
   * lasted as long as the longest backoff, or once the broker has accepted a report on it.
   */
  readonly attempts: number;
}

/**
 * The inputs of the machine. `lost` means that the dial failed, the connection ended, or the peer broke the protocol.
 * `rang` means that the timer of `wakeIn` has fired.
 */
export type LinkInput =
  | { readonly type: 'started' }
  | { readonly type: 'opened' }
  | { readonly type: 'greeted' }
  | { readonly type: 'prepared' }
  | { readonly type: 'refused'; readonly retryable: boolean; readonly reason: unknown }
  | { readonly type: 'lost'; readonly reason: unknown }
  | { readonly type: 'accepted' }
  | { readonly type: 'rang' }
  | { readonly type: 'stopped' };

/** What the driver must do, in order. `wakeIn` sets or resets the only timer, and `wakeOff` cancels it. */
export type LinkEffect =
  | { readonly type: 'dial' }
  | { readonly type: 'greet' }
  | { readonly type: 'prepare' }
  | { readonly type: 'reportUp' }
  | { readonly type: 'reportDown'; readonly reason: unknown }
  | { readonly type: 'hangUp' }
  | { readonly type: 'wakeIn'; readonly ms: number }
  | { readonly type: 'wakeOff' }
  | { readonly type: 'reportEnd'; readonly reason: unknown };

/** The range of the backoff ("rest") between dials, and how long a dial with its handshake may take. */
export interface LinkTiming {
  readonly firstRestMs: number;
  readonly longestRestMs: number;
  readonly handshakeMs: number;
}

/** The timing of clients and executors: a backoff from 50 ms to 2 s with jitter, and 30 s for a handshake. */
export const LINK_TIMING: LinkTiming = { firstRestMs: 50, longestRestMs: 2_000, handshakeMs: 30_000 };

/** The initial state. */
export const IDLE_LINK: LinkState = { phase: 'idle', attempts: 0 };

/** The backoff before dial number `attempts` + 1, in milliseconds. `random` is in [0, 1). */
export function restMs(attempts: number, random: number, timing: LinkTiming): number {
  const full = Math.min(timing.longestRestMs, timing.firstRestMs * 2 ** Math.min(attempts, 16));
  return Math.round(full * (0.5 + random / 2));
}

const STALL = new Error('the broker did not finish the handshake in time');

function ended(reason: unknown, live: boolean): [LinkState, LinkEffect[]] {
  const end: LinkEffect[] = [{ type: 'wakeOff' }, { type: 'reportEnd', reason }];
  return [{ phase: 'ended', attempts: 0 }, live ? [{ type: 'hangUp' }, ...end] : end];
}

function rest(state: LinkState, reason: unknown, random: number, timing: LinkTiming): [LinkState, LinkEffect[]] {
  const effects: LinkEffect[] = [{ type: 'hangUp' }, { type: 'reportDown', reason }];
  effects.push({ type: 'wakeIn', ms: restMs(state.attempts, random, timing) });
  return [{ phase: 'resting', attempts: state.attempts + 1 }, effects];
}

/** One step of the machine. Inputs without a meaning in the current phase change nothing. */
export function stepLink(
  state: LinkState,
  input: LinkInput,
  random: number,
  timing: LinkTiming = LINK_TIMING,
): [LinkState, LinkEffect[]] {
  const live =
    state.phase === 'dialing' || state.phase === 'greeting' || state.phase === 'preparing' || state.phase === 'up';
  if (state.phase === 'ended') return [state, []];
  switch (input.type) {
    case 'started':
      if (state.phase !== 'idle') return [state, []];
      return [{ phase: 'dialing', attempts: 0 }, [{ type: 'dial' }, { type: 'wakeIn', ms: timing.handshakeMs }]];
    case 'opened':
      if (state.phase !== 'dialing') return [state, []];
      return [{ ...state, phase: 'greeting' }, [{ type: 'greet' }]];
    case 'greeted':
      if (state.phase !== 'greeting') return [state, []];
      return [{ ...state, phase: 'preparing' }, [{ type: 'prepare' }]];
    case 'prepared':
      if (state.phase !== 'preparing') return [state, []];
      return [{ ...state, phase: 'up' }, [{ type: 'wakeIn', ms: timing.longestRestMs }, { type: 'reportUp' }]];
    case 'refused':
      if (!live) return [state, []];
      return input.retryable ? rest(state, input.reason, random, timing) : ended(input.reason, true);
    case 'lost':
      return live ? rest(state, input.reason, random, timing) : [state, []];
    case 'accepted':
      return [state.phase === 'up' ? { phase: 'up', attempts: 0 } : state, []];
    case 'rang':
      if (state.phase === 'resting') {
        return [{ ...state, phase: 'dialing' }, [{ type: 'dial' }, { type: 'wakeIn', ms: timing.handshakeMs }]];
      }
      if (state.phase === 'up') return [{ phase: 'up', attempts: 0 }, []];
      return live ? rest(state, STALL, random, timing) : [state, []];
    case 'stopped':
      return ended(undefined, live);
  }
}
