/**
 * Drains the runner, so that it takes no new work. A signal shuts the bridge down. The effect of the gateway's `drain`
 * message depends on the kind of runner. A pool worker shuts down. A device only refuses work on that connection, and
 * moves its jobs to a new connection at the message's deadline.
 *
 * A shutdown has these steps:
 *
 * 1. Send `drain`, and `ready` with 0 slots.
 * 2. End each job by the shutdown's deadline, or sooner if it is idle (see `abandonAt`).
 * 3. Send each job's `complete` or `fail`, and wait briefly for the gateway to confirm them.
 * 4. Send `bye`, close the WebSocket with code 1000, and exit with 0.
 *
 * A second signal ends all jobs at once, and makes the exit code 75.
 */
import { ExitCode } from '@reelhost/daemon/process/exit-codes';
import { redialMs } from '../../../core/back-off.js';
import { announceDrain, renewWhenDue } from './availability.js';
import { closeGracefully } from './connection.js';
import { endJob, failure } from './endings.js';
import { endForOwner, OWNER_STOPPED } from './hand-back.js';
import { sendHeartbeat } from './leases.js';
import { recordNoise } from './noise.js';
import { cannotBeRebuilt, isReplayed } from './phase.js';
import type { Assignment, Drain, OpenLink } from './state.js';
import { hasCalls, holdsLease, log, openLink, type StepContext, usedSlots } from './step-context.js';

/** How long a shutdown waits for the reply to its last heartbeat before it sends `bye`. */
const CONFIRM_MS = 3_000;
/** A shutdown waits for a connection at most this long after its start, because the leases will expire anyway. */
const OFFLINE_MS = 20_000;
/** A shutdown ends within this time after its deadline, even if something hangs. */
const EXIT_TIMEOUT_MS = 20_000;
/** Replaces `EXIT_TIMEOUT_MS` after a second signal. */
const FORCED_EXIT_TIMEOUT_MS = 8_000;
/**
 * How long past its deadline a shutdown waits for the shared model to unload. It is less than the 10 s that
 * `reelhost up` gives the bridge to exit after that deadline.
 */
const UNLOAD_MS = 8_000;
/** The minimum wait before a device without jobs redials a gateway that has drained it. */
const MIN_DISCONNECTED_MS = 5_000;

/** Begins a shutdown, after a signal or a gateway's `drain` to a pool worker. A second call stops all jobs at once. */
export function stopRequested(context: StepContext, reason: string, limitMs: number): void {
  const { state, now } = context;
  if (state.drain === null) {
    log(context, 'info', 'drain.began', { reason, limitMs });
    state.drain = { reason, since: now, deadline: now + limitMs, fast: false, finishBy: null };
  } else if (!state.drain.fast) {
    log(context, 'warn', 'drain.hurried', { reason });
    state.drain.deadline = now;
    state.drain.fast = true;
  }
}

export function gatewayDrained(
  context: StepContext,
  link: OpenLink,
  reason: string,
  deadlineSec: number | undefined,
): void {
  recordNoise(context, 'info', 'drain.requested', { reason: reason.slice(0, 120) });
  // ReelBolt pauses or resumes a runner remotely by sending `drain` with one of these reasons. A remote resume does not
  // end a pause that was set on this host.
  if (reason === 'paused_by_user' || reason === 'resumed_by_user') {
    context.state.isPausedByGateway = reason === 'paused_by_user';
    return;
  }
  const withinMs = (deadlineSec ?? Number.POSITIVE_INFINITY) * 1_000;
  link.gatewayDrains = true;
  link.leaveBy = context.now + withinMs;
  if (context.state.settings.kind !== 'pool' || context.state.drain !== null) return;
  stopRequested(context, 'gateway', Math.min(context.state.settings.drainLimitMs, withinMs));
}

/** Sends `drain` if necessary, and advances a shutdown, a gateway's drain or a planned reconnect, after every input. */
export function advanceDrain(context: StepContext): void {
  announceDrain(context);
  const { drain } = context.state;
  const link = openLink(context.state);
  if (drain !== null) advanceShutdown(context, drain);
  else if (link?.gatewayDrains === true) closeIfDrained(context, link);
  else if (link !== null) renewWhenDue(context, link);
}

function advanceShutdown(context: StepContext, drain: Drain): void {
  if (context.state.ended) return;
  const open = [...context.state.jobs.values()].filter(({ ending }) => ending === null);
  const lastAt = Math.max(...open.map((job) => abandonAt(context, drain, job)));
  for (const job of open) {
    // Keep a Remotion session that ReelBolt's engine would not replay here until the last job is due to end. Ending it
    // sooner would lose its files without shortening the shutdown.
    if (context.now < (cannotBeRebuilt(context.state, job) ? lastAt : abandonAt(context, drain, job))) continue;
    if (drain.fast) endForOwner(context, job, "the host's owner stopped the host", { answerMs: 1_500, killMs: 1_000 });
    else
      endJob(context, job, failure('shutting_down', 'this runner is shutting down', true), {
        answerMs: 9_500,
        killMs: 8_000,
        ...(isReplayed(job) === false && { closeReason: OWNER_STOPPED }),
      });
  }
  if (context.now >= hardEndOf(drain)) return exit(context, drain);
  // A session that has not stopped in time does not delay the exit, because the broker goes on closing it.
  const stuck = [...context.state.teardowns.values()].filter((teardown) => teardown.tries > 0).length;
  const isBusy = usedSlots(context.state) > stuck || hasCalls(context.state);
  if (!drain.fast && context.now < drain.deadline + UNLOAD_MS && holdsModel(context)) return;
  const link = openLink(context.state);
  if (link === null) {
    if (context.state.link.phase === 'closing') return;
    const giveUpAt = Math.min(drain.since + OFFLINE_MS, drain.deadline);
    const shouldGiveUp = drain.fast || context.now >= giveUpAt || !holdsLease(context.state, context.now);
    // The bridge has sent `bye`, and the connection has closed.
    const isLeft = context.state.link.phase === 'down' && context.state.link.redialAt === Number.POSITIVE_INFINITY;
    if (isLeft || (shouldGiveUp && context.state.teardowns.size === stuck)) exit(context, drain);
    return;
  }
  if (isBusy) return;
  if (context.state.jobs.size > 0) {
    if (drain.finishBy === null) {
      sendHeartbeat(context);
      drain.finishBy = context.now + CONFIRM_MS;
    }
    if (context.now < drain.finishBy) return;
  }
  closeGracefully(context, drain.reason, Number.POSITIVE_INFINITY);
}

/**
 * Whether the model server may still use the host's resources, because it works on an ended request or its model has
 * yet to be unloaded. A shutdown waits for that, because the broker frees those resources when the bridge exits.
 */
function holdsModel({ state: { relay } }: StepContext): boolean {
  return relay !== null && (relay.abandoned.size > 0 || relay.model !== 'unloaded');
}

/**
 * Returns the time at which a shutdown ends the job: the shutdown's deadline, or sooner if the job is idle. By default,
 * an idle job that would not be replayed is also kept until the deadline. It is still needed, because ReelBolt's engine
 * closes its session as soon as the workflow step ends.
 */
function abandonAt(context: StepContext, drain: Drain, job: Assignment): number {
  const { drainIdleMs, unreplayedIdleMs } = context.state.settings;
  const idleMs = isReplayed(job) === false ? unreplayedIdleMs : drainIdleMs;
  if (drain.fast || job.op !== null || idleMs === undefined) return drain.deadline;
  return Math.min(drain.deadline, Math.max(job.lastOpAt, drain.since) + idleMs);
}

/** When a drain ends even if something hangs. */
function hardEndOf(drain: Drain): number {
  return drain.deadline + (drain.fast ? FORCED_EXIT_TIMEOUT_MS : EXIT_TIMEOUT_MS);
}

function exit(context: StepContext, { fast }: Drain): void {
  context.state.ended = true;
  context.effects.push({ kind: 'exit', code: fast ? ExitCode.tryAgain : ExitCode.done });
}

function closeIfDrained(context: StepContext, link: OpenLink): void {
  const { state, now, random } = context;
  const hasJobs = state.jobs.size > 0;
  if (hasJobs ? now < link.leaveBy : usedSlots(state) > 0) return;
  if (hasCalls(state) && now < link.leaveBy) return;
  // Closing the connection does not end the leases. The next connection resumes the jobs, perhaps at another replica of
  // the gateway.
  const waitMs = hasJobs
    ? redialMs(state.attempt, random, true)
    : MIN_DISCONNECTED_MS + redialMs(state.attempt + 3, random, false);
  state.attempt += 1;
  closeGracefully(context, 'drained', waitMs);
}
