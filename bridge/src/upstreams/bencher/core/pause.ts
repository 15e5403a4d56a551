/** Tracks the host's pause, and builds the `paused` message and the error of an interrupted benchmark. */
import type { RunnerMessage } from '@reelhost/bencher-protocol';
import type { PauseDetails } from '../../../core/upstream.js';
import type { OpenLink, State, StepContext } from './state.js';

const OWNER = 'owner';
/** The reason for an interrupted benchmark, by the code of the pause. */
const INTERRUPTIONS: ReadonlyMap<string, string> = new Map([
  [OWNER, "the runner's owner paused it"],
  ['in_use', "the runner's host came into use"],
  ['on_battery', "the runner's host went on battery"],
  ['outside_hours', "the runner's working hours ended"],
  ['presence_unknown', 'the runner could no longer tell whether its host is in use'],
]);

type Change = { readonly holdsRunning?: boolean; readonly details?: PauseDetails | undefined };

export function pauseChanged({ state, now }: StepContext, { holdsRunning = false, details }: Change): void {
  if (!state.paused) {
    state.pause = null;
    return;
  }
  state.pause = { code: details?.code ?? OWNER, since: state.pause?.since ?? details?.since ?? now, holdsRunning };
}

/** Returns the error message if the host's pause must interrupt a running benchmark, and otherwise null. */
export function interruption({ pause }: State): string | null {
  if (pause?.holdsRunning !== true) return null;
  return `${INTERRUPTIONS.get(pause.code) ?? 'the runner was paused'} during the benchmark; submit the job again`;
}

/** Builds the `paused` message. Null unless the host is paused and the server is known to accept that message. */
export function pausedMessage({ pause }: State, { server }: OpenLink, pollSec: number): RunnerMessage | null {
  if (pause === null || server?.knowsPaused !== true) return null;
  return {
    event: 'paused',
    // Report the owner's pause as Bencher's own runner reports manual maintenance. Bencher has no `kind` for a pause by
    // a `[guest]` rule.
    reasons: [pause.code === OWNER ? { kind: 'maintenance', marker: true, lock: false } : { kind: 'other' }],
    since: new Date(pause.since + server.wallLeadMs).toISOString().replace(/\.\d+Z$/, 'Z'),
    poll_timeout: pollSec,
  };
}
