/**
 * The door of the machine: one function decides.
 *
 * Order of a step: what time has ended (leases first, then a silent connection) → the input → what follows (due
 * messages, drain, free slots, dialling). So after a sleep nothing old is sent.
 */
import { type Auth, readInbound } from '@reelhost/reelbolt-protocol';
import { trackHost } from '../../../core/turn.js';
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
import { noise, sumUpNoise } from './noise.js';
import * as offers from './offers.js';
import * as ops from './ops.js';
import { noteRequest, pace } from './pacing.js';
import { relayInput, relayOn } from './relay/relay.js';
import * as requests from './relay/requests.js';
import * as sessions from './sessions.js';
import { sleepersOf } from './standby.js';
import type { BridgeState } from './state.js';
import { trackSuspensions } from './suspension.js';
import { log, openLink, type Turn } from './turn.js';
import { endUnserved } from './unserved.js';

/** After such a gap between two steps the process, or the computer, did not run. */
const NAP_MS = 10_000;

type Upgraded = Extract<UpstreamInput, { kind: 'linkUpgraded' }>;
/** Null when the identity cannot be proven now. */
export type Input = Exclude<UpstreamInput, Upgraded> | (Upgraded & { readonly auth: Auth | null });

/** See the head of the file. `now` never goes back; `random` is in [0, 1). */
export function step(state: BridgeState, input: Input, now: number, random: number): UpstreamStep {
  const turn: Turn = { state, now, random, rows: [], orders: [] };
  const napped = now - state.lastStepAt > NAP_MS;
  if (napped) log(turn, 'warn', 'clock.napped', { ms: Math.round(now - state.lastStepAt) });
  state.lastStepAt = now;
  sumUpNoise(turn);
  // First, so that nothing old is sent after a sleep.
  for (const job of state.jobs.values()) if (job.leaseUntil <= now) leases.loseJob(turn, job, 'expired');
  connection.expireLink(turn, napped);
  offers.expireOffers(turn);
  forgetCancelledWork(turn);
  chooseConnection(turn, input);
  if (!isStale(state, input)) apply(turn, input);
  followSuccessor(turn, input);
  conclude(turn);
  return turn;
}

/** Events of an older connection change nothing. */
function isStale(state: BridgeState, input: Input): boolean {
  if (!('generation' in input)) return false;
  const { link } = state;
  return link.phase === 'down' || link.phase === 'halted' || state.generation !== input.generation;
}

function followSuccessor(turn: Turn, input: Input): void {
  const link = openLink(turn.state);
  if (link?.successor == null) return;
  const { generation, giveUpAt, upgrade } = link.successor;
  if (input.kind === 'linkUpgraded' && input.generation === generation) {
    successorUpgraded(turn, link, input.skewMs, input.auth);
  } else if (input.kind === 'linkFailed' && input.generation === generation) {
    successorFailed(turn, link, input.message, input.rateLimitedSec ?? 0);
  } else if (input.kind === 'linkClosed' && input.generation === generation) {
    successorFailed(turn, link, `the gateway closed the new connection (${input.code})`);
  } else if (input.kind === 'pongReceived') link.successor.pongMark = input.mark;
  else if (upgrade === undefined && turn.now >= giveUpAt) successorFailed(turn, link, 'the gateway does not answer');
}

function apply(turn: Turn, input: Input): void {
  const { state } = turn;
  trackHost(turn, input);
  if (state.relay !== null) relayInput(turn, state.relay, input);
  switch (input.kind) {
    case 'timePassed':
      return;
    case 'linkUpgraded':
      return connection.upgraded(turn, input.skewMs, input.auth);
    case 'linkFailed':
      return connection.failed(turn, input.message, input.rateLimitedSec);
    case 'linkClosed':
      return connection.closed(turn, input.code, input.reason);
    case 'linkPressed':
      if (state.link.phase === 'open') state.link.pressed = input.pressed;
      return;
    case 'linkReceiving':
      if (state.link.phase === 'open') state.link.receivingSince = input.isReceiving ? turn.now : null;
      return;
    case 'pongReceived':
      if (state.link.phase === 'open' && state.link.answers.acknowledge(input.mark ?? 0, turn.now)) {
        state.link.lastHeardAt = turn.now;
      }
      return;
    case 'textReceived':
      return received(turn, input.data);
    case 'binaryReceived':
      return unknownReceived(turn, '[binary]');
    case 'brokerConnected':
      endings.retryTeardowns(turn, true);
      return sessions.resubmit(turn);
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
      trackUnservedTasks(turn, input.runtimes);
      return runtimesChanged(turn, input.runtimes);
    case 'brokerProbed':
      return offers.probed(turn, input.jobId, input.epoch, input.alive);
    case 'sessionOpened':
      return sessions.sessionOpened(turn, input.ref, input.dir);
    case 'sessionRefused':
      return sessions.sessionRefused(turn, input);
    case 'sessionClosed':
      // If something still runs, the bridge asks again later.
      if (input.gone) state.teardowns.delete(input.localId);
      return;
    case 'opProgressed':
      return ops.opProgressed(turn, input.ref, input.progress);
    case 'opSettled':
      return ops.opSettled(turn, input.ref, input.outcome, input.conflict);
    case 'opRecalled':
      return ops.opRecalled(turn, input.ref, input.outcome);
    case 'ownerCancelled':
      return ownerCancelled(turn, input.jobId, input.epoch);
    case 'stopRequested':
      return draining.stopRequested(turn, input.reason, state.settings.drainLimitMs);
  }
}

function runtimesChanged({ state, now }: Turn, runtimes: readonly RegisteredRuntime[]): void {
  const capabilities = capabilitiesOf(runtimes, state.settings.jobTypes);
  state.notOffered = unofferedOf(runtimes, capabilities);
  state.blockedOps = blockedOpsOf(runtimes);
  state.sleepers = sleepersOf(runtimes, state.sleepers);
  if (!sameCapabilities(state.capabilities, capabilities)) {
    state.capabilities = capabilities;
    state.capabilitiesSince = now;
  }
  if (state.generation === 0 && state.link.phase === 'down' && capabilities.jobTypes.length > 0) {
    state.link = { phase: 'down', redialAt: now };
  }
}

function unknownReceived(turn: Turn, type: string): void {
  noise(turn, 'debug', 'message.unknown', { type: type.slice(0, 64) });
  const link = openLink(turn.state);
  if (link !== null) link.lastHeardAt = turn.now;
}

function received(turn: Turn, data: Uint8Array): void {
  const inbound = readInbound(data, 'gatewayToRunner');
  if (inbound.kind === 'ignored') return unknownReceived(turn, inbound.type ?? '');
  if (inbound.kind === 'malformed') {
    ops.malformedOp(turn, inbound);
    requests.malformedRequest(turn, inbound);
    return connection.refuse(turn, inbound);
  }
  const { message } = inbound;
  const { link } = turn.state;
  if (link.phase === 'greeting' && message.type === 'welcome') return connection.welcomed(turn, message.payload);
  if (link.phase !== 'open') return noise(turn, 'warn', 'message.early', { type: message.type });
  link.lastHeardAt = turn.now;
  switch (message.type) {
    case 'welcome':
      return noise(turn, 'warn', 'message.unexpected', { type: message.type });
    case 'heartbeat':
      return leases.answered(turn, link, message.payload);
    case 'assign':
      return offers.assigned(turn, message);
    case 'op.request':
      noteRequest(turn.state, link, message.jobId, data.length);
      return ops.opRequested(turn, message);
    case 'cancel':
      return endings.cancelled(turn, message.jobId, message.payload);
    case 'drain':
      return draining.gatewayDrained(turn, link, message.payload.reason, message.payload.deadlineSec);
    case 'pause':
      link.isPausedByOperator = message.payload.paused;
      return;
    case 'llm.request':
      return requests.requested(turn, link, message.payload);
    case 'llm.cancel':
      return requests.cancelled(turn, message.payload.requestId);
    case 'bye':
      return noise(turn, 'info', 'gateway.bye', { reason: message.payload.reason.slice(0, 120) });
  }
}

function conclude(turn: Turn): void {
  connection.leaveFlood(turn);
  connection.leaveOverrun(turn);
  trackSuspensions(turn);
  ops.answerDeferred(turn, false);
  ops.expireOps(turn);
  endings.endOverdue(turn);
  endUnserved(turn);
  endings.retryTeardowns(turn, false);
  endings.deliverEndings(turn);
  offers.acceptProven(turn);
  ops.flushProgress(turn);
  const link = openLink(turn.state);
  if (link !== null && turn.now >= link.nextBeatAt) leases.beat(turn);
  if (link !== null) pace(turn, link);
  if (turn.state.relay !== null) relayOn(turn, turn.state.relay);
  handBackWhilePaused(turn);
  handOverWhenDue(turn);
  draining.drainOn(turn);
  endings.deliverEndings(turn);
  announceSlots(turn);
  connection.dialWhenDue(turn);
}
