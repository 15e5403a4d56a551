/**
 * Builds the extra fields of a `drain` message: its exact cause, how long ago that began, the time left in a pause, and
 * the owner's note on the pause. Only a gateway that identifies itself as reelhost's gets these fields.
 */
import type { PauseDetails } from '../../../core/upstream.js';
import type { Blocker, BridgeState, OpenLink } from './state.js';
import type { StepContext } from './step-context.js';

type DrainDetails = { cause?: string; ageSec?: number; remainingSec?: number; note?: string };

/** Records when each reason for refusing work began. The times are kept across connections. */
export function trackCauses({ state, now }: StepContext, blockers: readonly Blocker[]): void {
  const { availability } = state;
  if (blockers.length === 0 && availability.causes.size === 0) return;
  const codes = blockers.map((blocker) => pauseOf(state, blocker)?.code ?? blocker);
  availability.causes = new Map(codes.map((code) => [code, availability.causes.get(code) ?? now]));
}

export function hasNewCause(state: BridgeState, link: OpenLink, reason: string | null): boolean {
  return link.gatewayKind === 'own' && reason !== null && link.drainCause !== keyOf(state, reason);
}

/**
 * Returns the extra fields for a `drain` message, and records its cause in `link.drainCause`. Times are sent as
 * durations, because the gateway's clock may differ.
 */
export function drainDetails({ state, now }: StepContext, link: OpenLink, reason: string): DrainDetails {
  if (link.gatewayKind !== 'own') return {};
  link.drainCause = keyOf(state, reason);
  const pause = pauseOf(state, reason);
  const cause = pause?.code ?? reason;
  const since = state.drain?.since ?? pause?.since ?? state.availability.causes.get(cause) ?? now;
  return {
    cause,
    ageSec: seconds(now - since),
    ...(pause?.until != null && { remainingSec: seconds(pause.until - now) }),
    ...(pause?.note != null && { note: pause.note }),
  };
}

function pauseOf({ availability }: BridgeState, reason: string): PauseDetails | undefined {
  return reason === 'paused_by_user' ? availability.pause : undefined;
}

function keyOf(state: BridgeState, reason: string): string {
  return JSON.stringify([reason, pauseOf(state, reason)]);
}

function seconds(ms: number): number {
  return Math.max(0, Math.round(ms / 1_000));
}
