/**
 * Shutdown: a job that has not started fails at once, a running one at the drain limit → a few seconds for the ack →
 * close 1000 → exit 0. The journal keeps what is undelivered. A second signal ends the job now and exits with 75.
 */
import { ExitCode } from '@reelhost/daemon/exit-codes';
import { closeGracefully } from './connection.js';
import { stop } from './job.js';
import { isDelivering } from './outbox.js';
import { failed } from './results.js';
import { log, openLink, type StepContext } from './state.js';

/** With the stop of the job and the close, this fits the 10 s that `reelhost up` adds to the drain limit. */
const DELIVER_MS = 4_000;

export function stopRequested(context: StepContext, reason: string): void {
  const { state, now } = context;
  const isForced = state.drain !== null;
  const limitMs = isForced ? 0 : state.settings.drainLimitMs;
  log(context, 'info', isForced ? 'drain.hurried' : 'drain.began', { reason, limitMs });
  state.drain = { stopAt: now + limitMs, leaveAt: Number.POSITIVE_INFINITY, isForced };
}

export function advanceDrain(context: StepContext): void {
  const { state, now } = context;
  const { drain, job } = state;
  if (drain === null) return;
  if (job !== null) {
    if (job.stage === 'running' && now < drain.stopAt) return;
    // An absent broker may hold the result. Then the job stays in the journal for the next start.
    if (state.broker === 'ready')
      return stop(context, failed(job.uuid, 'the runner was shut down; submit the job again'));
  }
  drain.leaveAt = Math.min(drain.leaveAt, now + DELIVER_MS);
  if ((isDelivering(state) && now < drain.leaveAt) || state.link.phase === 'closing') return;
  if (openLink(state) !== null) return closeGracefully(context, 'shutdown');
  state.ended = true;
  context.effects.push({ kind: 'exit', code: drain.isForced ? ExitCode.tryAgain : ExitCode.done });
}
