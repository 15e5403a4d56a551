/**
 * Moves to a new connection without a gap, because ReelBolt's gateway reports a session as lost, or fails a model
 * request, when it finds the runner disconnected.
 *
 * The steps are: dial while the old connection stays in use → retire the old one when the new one is upgraded → `hello`
 * → destroy the old one at the next `welcome`. A retired connection stays open and unread. The gateway repeats its ops
 * after the resume, and its close with 4409 does not count as a takeover by another host.
 *
 * A relayed request cannot be resumed, and the `hello` ends it. So the `hello` waits for a gap between requests. While
 * a job of ReelBolt is held, the old connection is retired only at the `welcome` (replica.ts).
 */
import { type Auth, readInbound } from '@reelhost/reelbolt-protocol';
import { backoffMs } from '../../../core/back-off.js';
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
/** After this time without a relayed request, `hello` is sent at once, because waiting would not make it safer. */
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

/** Chooses between the two connections after the new one's `hello`. Runs before the input is applied. */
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
 * Whether now is a good moment for `hello`, which loses any relayed request in transit. A request is least likely right
 * after a response, once a pong shows that the gateway has read it.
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
  // Restart the wait after which relayed requests are rejected, because they did not cause this failure.
  link.renewalWaitsSince = null;
  const waitMs = Math.max(MIN_RETRY_MS, waitSec * 1_000, backoffMs(link.failedHandovers, context.random, false));
  dropSuccessor(context, link, waitMs);
}

function dropSuccessor(context: StepContext, link: OpenLink, waitMs: number): void {
  if (link.successor !== null) context.effects.push({ kind: 'destroyLink', generation: link.successor.generation });
  link.successor = null;
  link.renewAfter = context.now + waitMs;
}
