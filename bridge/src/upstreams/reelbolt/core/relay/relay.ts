/**
 * Relays the gateway's `llm.*` requests to the owner's model server.
 *
 * Order of a request: admit it (requests.ts) → wait for a place and the hold (hold.ts) → call the server → pass its response
 * on (responses.ts) → release the hold → last message (call-ends.ts). Nothing is durable: a request ends with its
 * connection.
 */
import type { UpstreamInput } from '../../../../core/upstream.js';
import { openLink, type Turn } from '../turn.js';
import { closeAbandoned, closeCall, type Fault, failCall, refuseWaiting } from './call-ends.js';
import { brokerReturned, holdAnswered, holdOn, unloaded } from './hold.js';
import { listed, listingFailed, listSoon, listWhenDue } from './model-offer.js';
import { type Call, callOf, callsIn, type Relay } from './relay-state.js';
import { disabledFault, PAUSED } from './requests.js';
import { answered, continued, flush, isOutput } from './responses.js';

/** Takes the inputs that concern the relay, and ignores the others. */
export function relayInput(turn: Turn, relay: Relay, input: UpstreamInput): void {
  switch (input.kind) {
    case 'modelsListed':
      return listed(turn, relay, input);
    case 'listingFailed':
      return listingFailed(turn, relay, input);
    case 'holdAnswered':
      return holdAnswered(turn, relay, input.ticket, input.state, input.message);
    case 'brokerConnected':
      return brokerReturned(relay);
    case 'modelUnloaded':
      return unloaded(turn, relay, input.problem);
    case 'pongReceived':
      if (input.mark !== undefined) openLink(turn.state)?.relayWindow.acknowledge(input.mark, turn.now);
      return;
    case 'pauseChanged':
      // The server cannot be frozen like a job's program, so its work is ended.
      if (input.holdsRunning !== true) return;
      for (const call of callsIn(relay, 'running')) failCall(turn, relay, call, PAUSED);
      return closeAbandoned(turn, relay);
  }
  if (!('call' in input)) return;
  if (relay.abandoned.has(input.call)) {
    if (input.kind === 'callEnded' || input.kind === 'callFailed') relay.abandoned.delete(input.call);
    else if (input.kind === 'callContinued' && isOutput(input.text)) closeCall(turn, relay, input.call);
  }
  const call = callOf(relay, input.call);
  if (call === undefined) return;
  switch (input.kind) {
    case 'callAnswered':
      return answered(turn, relay, call, input);
    case 'callContinued':
      return continued(turn, relay, call, input.text);
    case 'callEnded':
      call.phase = 'flushing';
      call.failure = call.completion?.fault() ?? null;
      return;
    case 'callFailed':
      call.phase = 'flushing';
      call.failure = input.reason;
      return listSoon(turn, relay);
  }
}

/** Runs at the end of every step, after heartbeats and the messages of jobs. */
export function relayOn(turn: Turn, relay: Relay): void {
  const { state, now } = turn;
  if (relay.calls.size > 0) relay.activeAt = now;
  for (const call of relay.calls.values()) {
    const fault = overdue(turn, relay, call);
    if (fault !== null) failCall(turn, relay, call, fault);
  }
  const disabled = disabledFault(state);
  if (disabled !== null) refuseWaiting(turn, relay, disabled);
  closeAbandoned(turn, relay, isDrained(turn) ? Number.POSITIVE_INFINITY : now);
  const link = openLink(state);
  if (link !== null) flush(turn, relay, link);
  holdOn(turn, relay);
  listWhenDue(turn, relay);
}

function overdue(turn: Turn, relay: Relay, call: Call): Fault | null {
  const { state, now } = turn;
  if (state.link.phase !== 'open' || state.generation !== call.generation) {
    return { code: 'cancelled', message: 'the connection to the gateway ended' };
  }
  if (now >= call.deadline) {
    const message =
      call.phase === 'waiting'
        ? `it waited too long to start: ${obstacleOf(state, relay)}`
        : 'the response was not complete in time';
    return { code: 'timeout', message };
  }
  return isDrained(turn) ? { code: 'cancelled', message: 'this runner is shutting down' } : null;
}

function isDrained({ state: { drain }, now }: Turn): boolean {
  return drain !== null && now >= drain.deadline;
}

function obstacleOf({ broker }: Turn['state'], { hold }: Relay): string {
  return broker === 'ready' ? (hold.obstacle ?? 'the model server was busy') : 'the local broker is not available';
}
