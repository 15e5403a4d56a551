/**
 * Decides when the runner polls for a job. A claim cannot be handed back, and `bencher run` gives up on a job that
 * waits. So by default the runner polls only after the broker has confirmed that the whole host is free.
 *
 * The only way to withdraw a poll is to close the connection, which loses a job that is claimed at that moment. So
 * polls are short by default. When other work arrives on the host, a short poll is left to expire, and only a long one
 * is withdrawn.
 */
import { send } from './connection.js';
import { isDelivering } from './outbox.js';
import { pausedMessage } from './pause.js';
import { type OpenLink, type StepContext, wantsJob } from './state.js';

/**
 * The default poll timeout. Short polls cost the server no more than long ones, because it checks for a job once a
 * second either way, and its rate limit counts only connections.
 */
export const SHORT_POLL_SEC = 2;
/** The minimum interval between polls for a job. It prevents a busy loop if the server answers `no_job` early. */
const MIN_POLL_MS = 1_000;
const PROBE_MS = 1_000;

export function pollWhenDue(context: StepContext, link: OpenLink): void {
  const { state, now } = context;
  if (hasLongPoll(context, link)) return probeHost(context);
  if (link.phase !== 'idle' || isDelivering(state) || now < link.polledAt + MIN_POLL_MS) return;
  if (!wantsJob(state)) return reportPause(context, link);
  const isFreeNow = !state.host.isBusy && state.host.answeredAt === now;
  if (!isFreeNow && !state.settings.claimsWhileBusy) return probeHost(context);
  send(context, { event: 'ready', poll_timeout: state.settings.pollTimeoutSec });
  link.phase = 'polling';
  link.polledAt = now;
}

/**
 * Sends `paused`, which the server treats as a long poll. Its timeout is always short, because the runner cannot resume
 * before the poll ends. Nothing is sent during a job, because the poll would delay the job's result.
 */
function reportPause(context: StepContext, link: OpenLink): void {
  const { state, now } = context;
  const message = pausedMessage(state, link, SHORT_POLL_SEC);
  if (message === null || state.job !== null) return;
  send(context, message);
  link.phase = 'paused';
  link.polledAt = now;
}

/** Returns why the open poll must be withdrawn, or null if it may continue. */
export function withdrawalReason(context: StepContext, link: OpenLink): 'paused' | 'busy' | null {
  const { paused, lowSpace, host } = context.state;
  if (link.phase === 'polling' && (paused || lowSpace !== null)) return 'paused';
  return host.isBusy && hasLongPoll(context, link) ? 'busy' : null;
}

export function hostProbed({ state: { host }, now }: StepContext, isBusy: boolean): void {
  host.isBusy = isBusy;
  host.answeredAt = now;
}

/** Allows a probe of the host at once, so that the next poll need not wait for `PROBE_MS`. */
export function pollEnded({ state, now }: StepContext): void {
  state.host.probeAt = now;
}

function hasLongPoll({ state: { settings }, now }: StepContext, link: OpenLink): boolean {
  const leftMs = link.polledAt + settings.pollTimeoutSec * 1_000 - now;
  return link.phase === 'polling' && !settings.claimsWhileBusy && leftMs > SHORT_POLL_SEC * 1_000;
}

function probeHost({ state: { host }, now, effects }: StepContext): void {
  if (now < host.probeAt) return;
  host.probeAt = now + PROBE_MS;
  effects.push({ kind: 'probeHost' });
}
