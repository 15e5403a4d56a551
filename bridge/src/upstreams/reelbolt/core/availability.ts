/**
 * Tells the gateway whether this host can take work. ReelBolt's engine ignores free slots. It chooses any connected
 * device that lists the job type and has not sent `drain`, and fails the workflow step if no device accepts the job. So
 * a host that cannot work sends `drain`. Only a new connection undoes a `drain` or changes the capabilities.
 */
import { backoffMs } from '@reelhost/daemon/backoff';
import { absentTaskOps, isRestarting } from './absent-tasks.js';
import { MAX_BLOCKED_OPS, sameCapabilities } from './capabilities.js';
import { closeGracefully } from './connection.js';
import { drainDetails, hasNewCause, trackCauses } from './drain-cause.js';
import { isOwnGateway } from './gateway-kind.js';
import { beginHandover } from './handover.js';
import { sendHeartbeat } from './leases.js';
import { modelsChangedAt } from './relay/model-offer.js';
import { isBoundToReplica } from './replica.js';
import type { Blocker, BridgeState, OpenLink } from './state.js';
import { freeSlots, hasCalls, log, nextId, openLink, type StepContext, send, usedSlots } from './step-context.js';

/**
 * How long the host must be unable to take work before it sends `drain`, by reason. The delays avoid a `drain` for a
 * restart of the broker or a short exclusive job.
 */
const GRACE_MS: Readonly<Record<Blocker, number>> = {
  paused_by_user: 0,
  update_required: 0,
  disk_full: 0,
  broker_unavailable: 5_000,
  host_taken: 5_000,
  work_cancelled: 0,
};
/**
 * A reason for `drain` counts as flapping if it recurs within this time after the bridge has recovered from it. The
 * bridge then reconnects to take work only once the reason has stayed away for a while, and doubles that wait with each
 * recurrence. A pause never counts as flapping.
 */
const FLAPPING_MS = 60_000;
const STABILIZATION = { firstMs: 2_000, maxMs: 30_000 };
/**
 * How long a change of capabilities must last before the bridge reconnects to declare it. The delay is longer for a
 * lost capability, because its executor may only be restarting.
 */
const GAIN_DEBOUNCE_MS = 1_000;
const LOSS_DEBOUNCE_MS = 5_000;
/** The minimum age of a connection before the bridge reconnects to declare changed capabilities. */
const RENEW_MS = 3_000;
/** How long a planned reconnect waits for the model relay to become idle, before the bridge dials anyway. */
const EARLY_DIAL_MS = 30_000;

/**
 * Sends `drain` when the bridge shuts down, or when the host has been unable to take work for `GRACE_MS`. It is sent
 * once per connection, except that reelhost's own gateway gets another `drain` for each new cause.
 */
export function announceDrain(context: StepContext): void {
  const { state, now } = context;
  const { drain, availability } = state;
  const blockers = blockersOf(state);
  const [blocker = null] = blockers;
  trackCauses(context, blockers);
  if ((blocker === null) !== (availability.blocker === null)) availability.since = now;
  availability.blocker = blocker;
  const link = openLink(state);
  if (link === null) return;
  if (link.drainSent && !hasNewCause(state, link, drain?.reason ?? blocker)) return;
  if (drain !== null) {
    const deadlineSec = Math.max(0, Math.ceil((drain.deadline - now) / 1_000));
    sendDrain(context, link, { reason: drain.reason, deadlineSec });
  } else if (blocker !== null && link.drainSent) {
    sendDrain(context, link, { reason: blocker });
  } else if (blocker !== null && now >= availability.since + GRACE_MS[blocker]) {
    const { last } = availability;
    const isFlapping = blocker !== 'paused_by_user' && last?.blocker === blocker && now < last.overAt + FLAPPING_MS;
    availability.last = { blocker, flaps: isFlapping ? last.flaps + 1 : 0, overAt: Number.NEGATIVE_INFINITY };
    log(context, 'info', 'drain.announced', { reason: blocker });
    sendDrain(context, link, { reason: blocker });
  }
}

/**
 * Lists the current reasons to send `drain`. Busy slots are not one. Nor is a missing executor, because the next
 * `hello` omits its job types.
 */
function blockersOf(state: BridgeState): Blocker[] {
  const blockers: Blocker[] = [];
  if (state.paused || state.isPausedByGateway) blockers.push('paused_by_user');
  if (openLink(state)?.updateRequired != null) blockers.push('update_required');
  if (state.lowSpace !== null || state.broker === 'full') blockers.push('disk_full');
  if (drainsForCancel(state)) blockers.push('work_cancelled');
  if (state.broker !== 'ready') blockers.push('broker_unavailable');
  // Do not drain at reelhost's gateway, whose engine client waits for a busy host but gives up on a draining one.
  if (state.isHostTaken && !isOwnGateway(state)) blockers.push('host_taken');
  return blockers;
}

/**
 * Whether the host must send `drain` because its owner has cancelled a job. The `drain` keeps the gateway from
 * assigning that job's replay to this host (hand-back.ts). reelhost's gateway needs no `drain`, because it offers a
 * rejected job to another host.
 */
export function drainsForCancel(state: BridgeState): boolean {
  return state.cancelledWork.size > 0 && openLink(state) !== null && !isOwnGateway(state);
}

function sendDrain(context: StepContext, link: OpenLink, payload: { reason: string; deadlineSec?: number }): void {
  send(context, {
    type: 'drain',
    id: nextId(context),
    payload: { ...payload, ...drainDetails(context, link, payload.reason) },
  });
  link.drainSent = true;
  link.announced = null;
}

/** Replaces the connection if the `drain` or `hello` that was sent on it is out of date. */
export function renewWhenDue(context: StepContext, link: OpenLink): void {
  const { state, now } = context;
  if (link.hasMissedReplica && !isBoundToReplica(state)) link.renewAfter = 0;
  if (link.successor !== null || now < link.renewAfter) return;
  // Wait for a large message in transit, because it would start over on the new connection.
  if (link.answers.crossing !== undefined || link.receivingSince !== null) return;
  const isRecovered = now >= recoveredAt(state, link);
  const isNeeded = isRecovered || now >= outdatedAt(context, link);
  if (!isNeeded && now < modelsOutdatedAt(state, link)) {
    link.renewalWaitsSince = null;
    return;
  }
  link.renewalWaitsSince ??= now;
  if (hasCalls(state) && now < link.renewalWaitsSince + EARLY_DIAL_MS) return;
  if (!isRecovered) log(context, 'info', 'capabilities.changed', { jobTypes: state.capabilities.jobTypes.join(' ') });
  const { blocker, last } = state.availability;
  if (link.drainSent && blocker === null && last !== null) last.overAt = now;
  const isInUse = state.jobs.size + usedSlots(state) > 0 || isRelaying(state) || link.hasRejectedTask;
  if (isInUse) beginHandover(context, link, !isNeeded);
  else closeGracefully(context, isRecovered ? 'resumed' : 'capabilities_changed', 0);
}

function recoveredAt({ availability, capabilities }: BridgeState, link: OpenLink): number {
  const { blocker, since, last } = availability;
  const canTakeWork = blocker === null && capabilities.jobTypes.length > 0;
  const stabilizationMs = last === null || last.flaps === 0 ? 0 : backoffMs(STABILIZATION, last.flaps - 1);
  return link.drainSent && canTakeWork ? since + stabilizationMs : Number.POSITIVE_INFINITY;
}

function outdatedAt(context: StepContext, link: OpenLink): number {
  const { broker, capabilities, capabilitiesSince, declared } = context.state;
  const absent = absentTaskOps(context.state);
  const restarting = absent.filter((op) => isRestarting(context, op));
  const isUpToDate =
    sameCapabilities(declared, capabilities, restarting) && (absent.length > 0 || !link.hasRejectedTask);
  if (broker !== 'ready' || isUpToDate) return Number.POSITIVE_INFINITY;
  const isLoss = absent.length > 0 || declared.jobTypes.some((jobType) => !capabilities.jobTypes.includes(jobType));
  return Math.max(capabilitiesSince + (isLoss ? LOSS_DEBOUNCE_MS : GAIN_DEBOUNCE_MS), link.openedAt + RENEW_MS);
}

function modelsOutdatedAt(state: BridgeState, link: OpenLink): number {
  if (state.relay === null || !isRelaying(state)) return Number.POSITIVE_INFINITY;
  return Math.max(modelsChangedAt(state.relay), link.openedAt + RENEW_MS);
}

/** Whether the model relay is in use. reelhost's own gateway sends no model requests. */
function isRelaying(state: BridgeState): boolean {
  return state.relay !== null && !isOwnGateway(state);
}

/**
 * Sends the number of free slots if the gateway's count is outdated. reelhost's gateway also gets the offered tasks
 * that cannot start now.
 */
export function announceSlots(context: StepContext): void {
  const link = openLink(context.state);
  const free = freeSlots(context.state);
  const absent = absentTaskOps(context.state);
  const reported = isOwnGateway(context.state) ? context.state.blockedOps : undefined;
  const blockedOps = absent.length === 0 ? reported : [...absent, ...(reported ?? [])].slice(0, MAX_BLOCKED_OPS);
  if (link === null || (link.announced === free && link.announcedBlocked === blockedOps?.join())) return;
  // Declare the free slots in a heartbeat instead of `ready`. From the count in a `ready`, ReelBolt's gateway subtracts
  // one for each job accepted since the last heartbeat, even if that job has ended.
  if (free > 0 && link.hasAcceptedSinceHeartbeat && !isOwnGateway(context.state)) return sendHeartbeat(context);
  send(context, {
    type: 'ready',
    id: nextId(context),
    payload: { freeSlots: free, ...(blockedOps && { blockedOps }) },
  });
  link.announcedBlocked = blockedOps?.join();
  link.announced = free;
  link.announcedSeq = link.seq;
}
