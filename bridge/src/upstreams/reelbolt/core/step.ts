/**
 * The entry point of the ReelBolt state machine.
 *
 * A step first expires leases and then a silent connection, so that nothing stale is sent after a sleep. It then
 * applies the input. Finally it sends the due messages, advances a drain, announces the free slots and dials.
 */
import { type Auth, readInbound } from '@reelhost/reelbolt-protocol';
import { trackHost } from '../../../core/step-context.js';
import type { UpstreamInput, UpstreamStep } from '../../../core/upstream.js';
import type { RegisteredRuntime } from '../../../core/work.js';
import { trackUnservedTasks } from './absent-tasks.js';
import { announceSlots } from './availability.js';
import { blockedOpsOf, capabilitiesOf, sameCapabilities, unofferedOf } from './capabilities.js';
import * as connection from './connection.js';
import * as draining from './draining.js';
import * as endings from './endings.js';
import { forgetCancelledWork, handBackWhilePaused, ownerCancelled } from './hand-back.js';
import { chooseConnection, handOverWhenDue, successorFailed, successorUpgraded } from './handover.js';
import * as leases from './leases.js';
import { logNoiseSummary, recordNoise } from './noise.js';
import * as offers from './offers.js';
import * as ops from './ops.js';
import { noteRequest, pace } from './pacing.js';
import { advanceRelay, relayInput } from './relay/relay.js';
import * as requests from './relay/requests.js';
import * as sessions from './sessions.js';
import { standbyExecutorsOf } from './standby.js';
import type { BridgeState } from './state.js';
import { log, openLink, type StepContext } from './step-context.js';
import { trackSuspensions } from './suspension.js';
import { endUnserved } from './unserved.js';

/** A longer gap between two inputs means that the process has stalled or the host has slept. */
const STALL_MS = 10_000;

type Upgraded = Extract<UpstreamInput, { kind: 'linkUpgraded' }>;
/** `linkUpgraded` also carries the credentials for `hello`. `auth` is null if they cannot be read now. */
export type Input = Exclude<UpstreamInput, Upgraded> | (Upgraded & { readonly auth: Auth | null });

/** Applies one input. `now` never goes back, and `random` is in [0, 1). */
export function step(state: BridgeState, input: Input, now: number, random: number): UpstreamStep {
  const context: StepContext = { state, now, random, rows: [], effects: [] };
  const wasStalled = now - state.lastStepAt > STALL_MS;
  if (wasStalled) log(context, 'warn', 'clock.napped', { ms: Math.round(now - state.lastStepAt) });
  state.lastStepAt = now;
  logNoiseSummary(context);
  // Expire the leases first, so that nothing is sent for a lost job after a sleep.
  for (const job of state.jobs.values()) if (job.leaseUntil <= now) leases.loseJob(context, job, 'expired');
  connection.expireLink(context, wasStalled);
  offers.expireOffers(context);
  forgetCancelledWork(context);
  chooseConnection(context, input);
  if (!isStale(state, input)) apply(context, input);
  followSuccessor(context, input);
  finishStep(context);
  return context;
}

/** Events of an older connection change nothing. */
function isStale(state: BridgeState, input: Input): boolean {
  if (!('generation' in input)) return false;
  const { link } = state;
  return link.phase === 'down' || link.phase === 'halted' || state.generation !== input.generation;
}

function followSuccessor(context: StepContext, input: Input): void {
  const link = openLink(context.state);
  if (link?.successor == null) return;
  const { generation, giveUpAt, upgrade } = link.successor;
  if (input.kind === 'linkUpgraded' && input.generation === generation) {
    successorUpgraded(context, link, input.skewMs, input.auth);
  } else if (input.kind === 'linkFailed' && input.generation === generation) {
    successorFailed(context, link, input.message, input.rateLimitedSec ?? 0);
  } else if (input.kind === 'linkClosed' && input.generation === generation) {
    successorFailed(context, link, `the gateway closed the new connection (${input.code})`);
  } else if (input.kind === 'pongReceived') link.successor.pongMark = input.mark;
  else if (upgrade === undefined && context.now >= giveUpAt)
    successorFailed(context, link, 'the gateway does not answer');
}

function apply(context: StepContext, input: Input): void {
  const { state } = context;
  trackHost(context, input);
  if (state.relay !== null) relayInput(context, state.relay, input);
  switch (input.kind) {
    case 'timePassed':
      return;
    case 'linkUpgraded':
      return connection.upgraded(context, input.skewMs, input.auth);
    case 'linkFailed':
      return connection.failed(context, input.message, input.rateLimitedSec);
    case 'linkClosed':
      return connection.closed(context, input.code, input.reason);
    case 'linkPressed':
      if (state.link.phase === 'open') state.link.hasBackpressure = input.hasBackpressure;
      return;
    case 'linkReceiving':
      if (state.link.phase === 'open') state.link.receivingSince = input.isReceiving ? context.now : null;
      return;
    case 'pongReceived':
      if (state.link.phase === 'open' && state.link.answers.acknowledge(input.mark ?? 0, context.now)) {
        state.link.lastSeenAt = context.now;
      }
      return;
    case 'textReceived':
      return received(context, input.data);
    case 'binaryReceived':
      return unknownReceived(context, '[binary]');
    case 'brokerConnected':
      endings.retryTeardowns(context, true);
      return sessions.resubmit(context);
    case 'pauseChanged':
      state.availability.pause = input.details;
      state.isPausedNow = input.isPausedNow === true;
      state.holdsRunning = input.holdsRunning === true;
      state.leavesBy = input.leavesBy ?? Number.NEGATIVE_INFINITY;
      return;
    case 'hostChanged':
      state.isHostTaken = input.isHostTaken;
      return;
    case 'runtimesChanged':
      trackUnservedTasks(context, input.runtimes);
      return runtimesChanged(context, input.runtimes);
    case 'brokerProbed':
      return offers.probed(context, input.jobId, input.epoch, input.alive);
    case 'sessionOpened':
      return sessions.sessionOpened(context, input.ref, input.dir);
    case 'sessionRefused':
      return sessions.sessionRefused(context, input);
    case 'sessionClosed':
      // If the session's work still runs, `retryTeardowns` repeats the request later.
      if (input.gone) state.teardowns.delete(input.localId);
      return;
    case 'opProgressed':
      return ops.opProgressed(context, input.ref, input.progress);
    case 'opSettled':
      return ops.opSettled(context, input.ref, input.outcome, input.conflict);
    case 'opRecalled':
      return ops.opRecalled(context, input.ref, input.outcome);
    case 'ownerCancelled':
      return ownerCancelled(context, input.jobId, input.epoch);
    case 'stopRequested':
      return draining.stopRequested(context, input.reason, state.settings.drainLimitMs);
  }
}

function runtimesChanged({ state, now }: StepContext, runtimes: readonly RegisteredRuntime[]): void {
  const unpaused = runtimes.filter(({ paused }) => paused !== true);
  const capabilities = capabilitiesOf(unpaused, state.settings.jobTypes);
  state.notOffered = unofferedOf(unpaused, capabilities);
  state.blockedOps = blockedOpsOf(runtimes);
  state.standbyExecutors = standbyExecutorsOf(runtimes, state.standbyExecutors);
  if (!sameCapabilities(state.capabilities, capabilities)) {
    state.capabilities = capabilities;
    state.capabilitiesSince = now;
  }
  if (state.generation === 0 && state.link.phase === 'down' && capabilities.jobTypes.length > 0) {
    state.link = { phase: 'down', redialAt: now };
  }
}

function unknownReceived(context: StepContext, type: string): void {
  recordNoise(context, 'debug', 'message.unknown', { type: type.slice(0, 64) });
  const link = openLink(context.state);
  if (link !== null) link.lastSeenAt = context.now;
}

function received(context: StepContext, data: Uint8Array): void {
  const inbound = readInbound(data, 'gatewayToRunner');
  if (inbound.kind === 'ignored') return unknownReceived(context, inbound.type ?? '');
  if (inbound.kind === 'malformed') {
    ops.malformedOp(context, inbound);
    requests.malformedRequest(context, inbound);
    return connection.refuse(context, inbound);
  }
  const { message } = inbound;
  const { link } = context.state;
  if (link.phase === 'greeting' && message.type === 'welcome') return connection.welcomed(context, message.payload);
  if (link.phase !== 'open') return recordNoise(context, 'warn', 'message.early', { type: message.type });
  link.lastSeenAt = context.now;
  switch (message.type) {
    case 'welcome':
      return recordNoise(context, 'warn', 'message.unexpected', { type: message.type });
    case 'heartbeat':
      return leases.heartbeatAnswered(context, link, message.payload);
    case 'assign':
      return offers.assigned(context, message);
    case 'op.request':
      noteRequest(context.state, link, message.jobId, data.length);
      return ops.opRequested(context, message);
    case 'cancel':
      return endings.cancelled(context, message.jobId, message.payload);
    case 'drain':
      return draining.gatewayDrained(context, link, message.payload.reason, message.payload.deadlineSec);
    case 'pause':
      link.isPausedByOperator = message.payload.paused;
      return;
    case 'llm.request':
      return requests.requested(context, link, message.payload);
    case 'llm.cancel':
      return requests.cancelled(context, message.payload.requestId);
    case 'bye':
      return recordNoise(context, 'info', 'gateway.bye', { reason: message.payload.reason.slice(0, 120) });
  }
}

function finishStep(context: StepContext): void {
  connection.closeIfFlooded(context);
  connection.closeIfOverrun(context);
  trackSuspensions(context);
  ops.answerDeferred(context, false);
  ops.expireOps(context);
  endings.endOverdue(context);
  endUnserved(context);
  endings.retryTeardowns(context, false);
  endings.deliverEndings(context);
  offers.acceptProven(context);
  ops.flushProgress(context);
  const link = openLink(context.state);
  if (link !== null && context.now >= link.nextHeartbeatAt) leases.sendHeartbeat(context);
  if (link !== null) pace(context, link);
  if (context.state.relay !== null) advanceRelay(context, context.state.relay);
  handBackWhilePaused(context);
  handOverWhenDue(context);
  draining.advanceDrain(context);
  endings.deliverEndings(context);
  announceSlots(context);
  connection.dialWhenDue(context);
}
