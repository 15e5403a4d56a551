/**
 * Replaces the connection to the gateway with no time disconnected, which is called a handover. If ReelBolt's gateway
 * found the runner disconnected, it would report a session as lost or fail a model request.
 *
 * 1. Dial a new connection while the old one stays in use.
 * 2. Send `hello` on the new one, and retire the old one. A retired connection stays open, but its events are ignored,
 *    including a close with code 4409 (superseded).
 * 3. At `welcome`, destroy the old one. The gateway repeats the unanswered ops on the new one.
 *
 * The `hello` waits until no relayed model request is in progress, because it would end that request for good. While a
 * job of ReelBolt runs, the old connection is retired only at the `welcome` (replica.ts).
 */
import { type Auth, readInbound } from '@reelhost/reelbolt-protocol';
import { redialMs } from '../../../core/back-off.js';
import type { UpstreamInput } from '../../../core/upstream.js';
import { awaitWelcome, DIAL_MS, detach, WELCOME_MS } from './connection.js';
import { declaredOf, sayHello } from './hello.js';
import { declineAll } from './offers.js';
import { answerDeferred } from './ops.js';
import { isBoundToReplica, isCloseDeferred } from './replica.js';
import type { OpenLink, Successor } from './state.js';
import { hasCalls, log, openLink, type StepContext } from './step-context.js';

const MIN_RETRY_MS = 1_000;
/** How long a new connection waits for a gap between relayed requests. A gateway requires `hello` within 10 s. */
const GAP_TIMEOUT_MS = 7_000;
/**
 * If the model relay has been idle for this long, a new connection sends `hello` at once. Waiting longer would not
 * lower the risk that the `hello` interrupts a relayed request.
 */
const QUIET_MS = 2_000;

export function beginHandover(context: StepContext, link: OpenLink, isOptional: boolean): void {
  const { state, now, effects } = context;
  state.dials += 1;
  state.dialledAt = now;
  link.hasMissedReplica = false;
  link.successor = { generation: state.dials, isOptional, giveUpAt: now + DIAL_MS };
  effects.push({ kind: 'dial', generation: state.dials, keep: state.generation });
}

export function successorUpgraded(
  context: StepContext,
  link: OpenLink,
  skewMs: number | null,
  auth: Auth | null,
): void {
  if (link.successor === null) return;
  if (auth === null) return successorFailed(context, link, 'the identity file cannot be read any more');
  link.successor.upgrade = { at: context.now, skewMs, auth };
  link.successor.giveUpAt = context.now + GAP_TIMEOUT_MS;
  handOverWhenDue(context);
}

export function handOverWhenDue(context: StepContext): void {
  const { state, now } = context;
  const link = openLink(state);
  if (link?.successor?.declared !== undefined) {
    if (now >= link.successor.giveUpAt) successorFailed(context, link, 'the gateway sent no welcome');
    return;
  }
  if (link?.successor?.isOptional === true && hasCalls(state)) return dropSuccessor(context, link, 0);
  if (link?.successor?.upgrade === undefined) return;
  const { generation, giveUpAt } = link.successor;
  const { at, auth } = link.successor.upgrade;
  if (state.drain !== null) return successorFailed(context, link, 'this runner is shutting down');
  if (now >= giveUpAt) return dropSuccessor(context, link, MIN_RETRY_MS);
  if (!isGap(context, link.successor, at)) return;
  declineAll(context, { reason: 'busy', message: 'this runner reconnects' });
  const failure = sayHello(context, auth, generation);
  if (failure !== null) return successorFailed(context, link, failure);
  link.successor.declared = declaredOf(state);
  link.unansweredHellos += 1;
  link.successor.giveUpAt = now + WELCOME_MS;
  if (!isBoundToReplica(state)) retire(context, link);
}

/**
 * While a connection is being replaced, decides whether to switch to the new one or to keep the old one. Acts only
 * after the new connection has sent `hello`, and runs before the state machine handles `input`.
 */
export function chooseConnection(context: StepContext, input: UpstreamInput): void {
  const { state, effects } = context;
  const link = openLink(state);
  if (link?.successor?.declared === undefined) return;
  if (input.kind === 'linkClosed' && input.generation === state.generation) return retire(context, link);
  if (input.kind !== 'textReceived' || input.generation !== link.successor.generation) return;
  const inbound = readInbound(input.data, 'gatewayToRunner');
  if (inbound.kind !== 'message' || inbound.message.type !== 'welcome') return;
  if (inbound.message.payload.gatewayInstance === link.gatewayInstance) return retire(context, link);
  link.unansweredHellos -= 1;
  if ([...state.jobs.values()].some(({ ending, op }) => ending === null && op?.deferred === undefined)) {
    link.hasMissedReplica = true;
    if (isCloseDeferred(state)) return dropSuccessor(context, link, MIN_RETRY_MS);
    return successorFailed(context, link, 'the new connection reached another replica than the running job');
  }
  answerDeferred(context, true);
  // Close the old connection gracefully, because destroying it could lose the answers that were just sent.
  effects.push({ kind: 'closeLink', generation: state.generation, code: 1000, reason: 'resumed' });
  retire(context, link);
  state.retired = null;
}

function retire(context: StepContext, link: OpenLink): void {
  const { state } = context;
  const { successor } = link;
  if (successor?.declared === undefined) return;
  link.successor = null;
  detach(context);
  state.retired = state.generation;
  state.generation = successor.generation;
  awaitWelcome(context, successor.upgrade?.skewMs ?? null, successor.declared);
}

/**
 * Whether the new connection should send `hello` now. A model request that is still on its way over the old connection
 * would be lost. That is least likely just after the gateway has read the previous response. So if the relay was
 * recently in use, this function sends a ping after a response, and returns true once the pong has arrived.
 */
function isGap({ state, now, effects }: StepContext, successor: Successor, upgradedAt: number): boolean {
  const { relay, generation } = state;
  if (hasCalls(state)) return false;
  if (relay === null || now >= relay.activeAt + QUIET_MS) return true;
  if (relay.activeAt < upgradedAt) return false;
  // A negative number cannot collide with the send window's pings, whose numbers are positive.
  const sequenceNumber = -relay.lastNumber;
  if (successor.pingMark !== sequenceNumber) effects.push({ kind: 'ping', generation, mark: sequenceNumber });
  successor.pingMark = sequenceNumber;
  return successor.pongMark === sequenceNumber;
}

/** Abandons the new connection and keeps the old one. The next try follows after a back-off of at least `waitSec`. */
export function successorFailed(context: StepContext, link: OpenLink, reason: string, waitSec = 0): void {
  if (link.successor === null) return;
  log(context, 'warn', 'link.failed', { reason });
  link.failedHandovers += 1;
  // Restart the timer after which the relay rejects new model requests to let a reconnect happen
  // (`RENEWAL_TIMEOUT_MS`). The requests did not cause this failure.
  link.renewalWaitsSince = null;
  const waitMs = Math.max(MIN_RETRY_MS, waitSec * 1_000, redialMs(link.failedHandovers, context.random, false));
  dropSuccessor(context, link, waitMs);
}

function dropSuccessor(context: StepContext, link: OpenLink, waitMs: number): void {
  if (link.successor !== null) context.effects.push({ kind: 'destroyLink', generation: link.successor.generation });
  link.successor = null;
  link.renewAfter = context.now + waitMs;
}
