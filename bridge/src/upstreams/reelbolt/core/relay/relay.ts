/**
 * Relays the gateway's `llm.*` requests to the owner's model server.
 *
 * Each request takes these steps: admit it (requests.ts) → wait for capacity and the hold (hold.ts) → call the server →
 * pass its response on (responses.ts) → release the hold → send the last message (call-ends.ts). Nothing is durable: a
 * request ends with its connection.
 */
import type { UpstreamInput } from '../../../../core/upstream.js';
import { openLink, type StepContext } from '../step-context.js';
import { closeAbandoned, closeCall, type Fault, failCall, refuseWaiting } from './call-ends.js';
import { brokerReturned, holdAnswered, reconcileHold, unloaded } from './hold.js';
import { listed, listingFailed, listSoon, listWhenDue } from './model-offer.js';
import { type Call, callOf, callsIn, type Relay } from './relay-state.js';
import { disabledFault, PAUSED } from './requests.js';
import { bodyReceived, flush, headReceived, isOutput } from './responses.js';

/** Applies an input of the state machine to the model relay. Ignores inputs that do not concern the relay. */
export function relayInput(context: StepContext, relay: Relay, input: UpstreamInput): void {
  switch (input.kind) {
    case 'modelsListed':
      return listed(context, relay, input);
    case 'listingFailed':
      return listingFailed(context, relay, input);
    case 'holdAnswered':
      return holdAnswered(context, relay, input.ticket, input.state, input.message);
    case 'brokerConnected':
      return brokerReturned(relay);
    case 'modelUnloaded':
      return unloaded(context, relay, input.problem);
    case 'pongReceived':
      if (input.mark !== undefined) openLink(context.state)?.relayWindow.acknowledge(input.mark, context.now);
      return;
    case 'pauseChanged':
      // End the running calls, because the server cannot be suspended like a job's program.
      if (input.holdsRunning !== true) return;
      for (const call of callsIn(relay, 'running')) failCall(context, relay, call, PAUSED);
      return closeAbandoned(context, relay);
  }
  if (!('call' in input)) return;
  if (relay.abandoned.has(input.call)) {
    if (input.kind === 'callEnded' || input.kind === 'callFailed') relay.abandoned.delete(input.call);
    else if (input.kind === 'callContinued' && isOutput(input.text)) closeCall(context, relay, input.call);
  }
  const call = callOf(relay, input.call);
  if (call === undefined) return;
  switch (input.kind) {
    case 'callAnswered':
      return headReceived(context, relay, call, input);
    case 'callContinued':
      return bodyReceived(context, relay, call, input.text);
    case 'callEnded':
      call.phase = 'flushing';
      call.failure = call.completion?.fault() ?? null;
      return;
    case 'callFailed':
      call.phase = 'flushing';
      call.failure = input.reason;
      return listSoon(context, relay);
  }
}

/** Advances the relayed requests. Runs after every input, once heartbeats and the messages of jobs have been sent. */
export function advanceRelay(context: StepContext, relay: Relay): void {
  const { state, now } = context;
  if (relay.calls.size > 0) relay.activeAt = now;
  for (const call of relay.calls.values()) {
    const fault = overdue(context, relay, call);
    if (fault !== null) failCall(context, relay, call, fault);
  }
  const disabled = disabledFault(state);
  if (disabled !== null) refuseWaiting(context, relay, disabled);
  closeAbandoned(context, relay, isDrained(context) ? Number.POSITIVE_INFINITY : now);
  const link = openLink(state);
  if (link !== null) flush(context, relay, link);
  reconcileHold(context, relay);
  listWhenDue(context, relay);
}

function overdue(context: StepContext, relay: Relay, call: Call): Fault | null {
  const { state, now } = context;
  if (state.link.phase !== 'open' || state.generation !== call.generation) {
    return { code: 'cancelled', message: 'the connection to the gateway ended' };
  }
  if (now >= call.deadline) {
    const message =
      call.phase === 'waiting'
        ? `it waited too long to start: ${blockerOf(state, relay)}`
        : 'the response was not complete in time';
    return { code: 'timeout', message };
  }
  return isDrained(context) ? { code: 'cancelled', message: 'this runner is shutting down' } : null;
}

function isDrained({ state: { drain }, now }: StepContext): boolean {
  return drain !== null && now >= drain.deadline;
}

function blockerOf({ broker }: StepContext['state'], { hold }: Relay): string {
  return broker === 'ready' ? (hold.blocker ?? 'the model server was busy') : 'the local broker is not available';
}
