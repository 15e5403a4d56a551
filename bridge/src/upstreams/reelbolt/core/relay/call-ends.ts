/** The last message of a request. The log gets its id, sizes and outcome, never a prompt or an answer. */
import { printable } from '@reelhost/reelbolt-protocol';
import type { LlmErrorCode } from '@reelhost/reelbolt-protocol/internal';
import { log, nextId, send, type Turn } from '../turn.js';
import { type Call, needsHold, type Relay } from './relay-state.js';

/** Both texts are our own. `cause` may name files of this host, so only the log gets it. */
export type Fault = { readonly code: LlmErrorCode; readonly message: string; readonly cause?: string };

/** A server notices a closed connection only at its next token or its next check, and works on until then. */
const ABORT_HOLD_MS = 1_000;

/** Answers a request that has not reached the server. */
export function refuseRequest(turn: Turn, requestId: string, fault: Fault): void {
  if (turn.state.relay !== null) turn.state.relay.counts.refused += 1;
  log(turn, 'debug', 'model.refused', { requestId: printable(requestId), code: fault.code, reason: fault.message });
  sendError(turn, requestId, fault);
}

export function completeCall(turn: Turn, relay: Relay, call: Call): void {
  const { requestId, bytes } = call;
  send(turn, { type: 'llm.response.end', id: nextId(turn), payload: { requestId, bytes } });
  forget(turn, relay, call, null);
}

/** Ends a call at once, without its unsent text. If its connection is gone, nothing is sent. */
export function failCall(turn: Turn, relay: Relay, call: Call, fault: Fault): void {
  const { requestId, phase } = call;
  const isHeard = call.generation === turn.state.generation;
  if (phase === 'asking') {
    relay.calls.delete(requestId);
    if (isHeard) refuseRequest(turn, requestId, fault);
    return;
  }
  if (phase === 'running') turn.orders.push({ kind: 'abortCall', call: call.number });
  if (needsHold(call)) relay.holdUntil = turn.now + ABORT_HOLD_MS;
  if (isHeard) sendError(turn, requestId, fault);
  forget(turn, relay, call, fault);
}

function sendError(turn: Turn, requestId: string, { code, message }: Fault): void {
  send(turn, { type: 'llm.error', id: nextId(turn), payload: { requestId, code, message } });
}

function forget(turn: Turn, relay: Relay, { requestId, route, status, bytes, since }: Call, fault: Fault | null): void {
  relay.calls.delete(requestId);
  relay.counts[fault === null && (status ?? 0) < 400 ? 'served' : 'failed'] += 1;
  const ms = Math.round(turn.now - since);
  const fields = { requestId: printable(requestId), path: route.path, status, bytes, ms };
  if (fault === null) return log(turn, 'info', 'model.answered', fields);
  const reason = `a model request ended: ${fault.message}${fault.cause === undefined ? '' : `: ${fault.cause}`}`;
  log(turn, 'info', 'model.failed', { ...fields, code: fault.code, reason });
}
