/**
 * Relays the gateway's `llm.*` requests to the owner's model server.
 *
 * Order of a request: admit it (requests.ts) → ask the broker for the hold (hold.ts) → call the server → pass its response
 * on (responses.ts) → release the hold → last message (call-ends.ts). Nothing is durable: a request ends with its
 * connection.
 */
import type { UpstreamInput } from '../../../../core/upstream.js';
import { openLink, type Turn } from '../turn.js';
import { type Fault, failCall } from './call-ends.js';
import { brokerReturned, holdAnswered, releaseWhenDue } from './hold.js';
import { listed, listingFailed, listSoon, listWhenDue } from './model-offer.js';
import { type Call, callOf, type Relay } from './relay-state.js';
import { answered, continued, flush } from './responses.js';

/** How long a request waits for the broker. */
const ASK_MS = 5_000;

/** Takes the inputs that concern the relay, and ignores the others. */
export function relayInput(turn: Turn, relay: Relay, input: UpstreamInput): void {
  switch (input.kind) {
    case 'modelsListed':
      return listed(turn, relay, input);
    case 'listingFailed':
      return listingFailed(turn, relay, input.reason);
    case 'holdAnswered':
      return holdAnswered(turn, relay, input.ticket, input.state, input.message);
    case 'brokerConnected':
      return brokerReturned(turn, relay);
    case 'pongReceived':
      if (input.mark !== undefined) openLink(turn.state)?.relayWindow.acknowledge(input.mark, turn.now);
      return;
    case 'pauseChanged':
      // The server cannot be frozen like a job's program, so its work is ended.
      if (input.holdsRunning !== true) return;
      for (const call of relay.calls.values()) {
        if (call.phase !== 'flushing')
          failCall(turn, relay, call, { code: 'disabled', message: 'this runner is paused' });
      }
      return;
  }
  const call = 'call' in input ? callOf(relay, input.call) : undefined;
  if (call === undefined) return;
  switch (input.kind) {
    case 'callAnswered':
      return answered(turn, relay, call, input);
    case 'callContinued':
      return continued(turn, relay, call, input.text);
    case 'callEnded':
      call.phase = 'flushing';
      return;
    case 'callFailed':
      call.phase = 'flushing';
      call.failure = input.reason;
      return listSoon(turn, relay);
  }
}

/** Runs at the end of every step, after heartbeats and the messages of jobs. */
export function relayOn(turn: Turn, relay: Relay): void {
  for (const call of relay.calls.values()) {
    const fault = overdue(turn, call);
    if (fault !== null) failCall(turn, relay, call, fault);
  }
  const link = openLink(turn.state);
  if (link !== null) flush(turn, relay, link);
  releaseWhenDue(turn, relay);
  listWhenDue(turn, relay);
}

function overdue({ state, now }: Turn, call: Call): Fault | null {
  if (state.link.phase !== 'open' || state.generation !== call.generation) {
    return { code: 'cancelled', message: 'the connection to the gateway ended' };
  }
  if (now >= call.deadline) return { code: 'timeout', message: 'the response was not complete in time' };
  if (state.drain !== null && now >= state.drain.deadline) {
    return { code: 'cancelled', message: 'this runner is shutting down' };
  }
  const isUnanswered = call.phase === 'asking' && now >= call.since + ASK_MS;
  return isUnanswered ? { code: 'busy', message: 'the local broker does not answer' } : null;
}
