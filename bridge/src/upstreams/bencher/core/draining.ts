/**
 * Shuts the runner down. A job that has not started fails at once, and a running one at the drain limit. The runner
 * then waits a few seconds for the ack, closes with 1000 and exits with 0. Undelivered messages stay in the journal. A
 * second signal ends the job at once, and makes the exit code 75.
 */
import { ExitCode } from '@reelhost/daemon/process/exit-codes';
import { closeGracefully } from './connection.js';
import { stop } from './job.js';
import { isDelivering } from './outbox.js';
import { failed } from './results.js';
import { log, openLink, type StepContext } from './state.js';

/**
 * How long a shutdown waits for the server's acks. `reelhost up` allows 10 s beyond the drain limit, which must cover
 * this wait, stopping the job and closing the connection.
 */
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
    // An unavailable broker may have the job's result, so in that case the job stays in the journal for the next start.
    if (state.broker === 'ready')
      return stop(context, failed(job.uuid, 'the runner was shut down; submit the job again'));
  }
  drain.leaveAt = Math.min(drain.leaveAt, now + DELIVER_MS);
  if ((isDelivering(state) && now < drain.leaveAt) || state.link.phase === 'closing') return;
  if (openLink(state) !== null) return closeGracefully(context, 'shutdown');
  state.ended = true;
  context.effects.push({ kind: 'exit', code: drain.isForced ? ExitCode.tryAgain : ExitCode.done });
}
