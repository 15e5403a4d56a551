/**
 * Ends relayed requests, and sends their last message. The log gets ids, sizes and outcomes, never a prompt or answer.
 */
import { printable } from '@reelhost/reelbolt-protocol';
import type { LlmErrorCode } from '@reelhost/reelbolt-protocol/internal';
import { log, nextId, type StepContext, send } from '../step-context.js';
import { type Call, callsIn, hasUses, type Relay } from './relay-state.js';

/** Neither text quotes the model server. `cause` may name files of this host, so only the log gets it. */
export type Fault = { readonly code: LlmErrorCode; readonly message: string; readonly cause?: string };

/**
 * How long the hold is kept after an abort. A server works on until its next token or check reveals the closed
 * connection.
 */
const ABORT_HOLD_MS = 1_000;
/**
 * The longest wait for the first output of an abandoned call. While a server still reads the prompt, it might keep
 * working after the connection is closed.
 */
export const SERVER_STOP_MS = 120_000;

/** Answers a request that has not reached the server. */
export function refuseRequest(context: StepContext, requestId: string, fault: Fault): void {
  if (context.state.relay !== null) context.state.relay.counts.refused += 1;
  log(context, 'debug', 'model.refused', { requestId: printable(requestId), code: fault.code, reason: fault.message });
  sendError(context, requestId, fault);
}

export function completeCall(context: StepContext, relay: Relay, call: Call): void {
  const { requestId, bytes } = call;
  send(context, { type: 'llm.response.end', id: nextId(context), payload: { requestId, bytes } });
  forget(context, relay, call, null);
}

/** Ends a call at once, without its unsent text. If its connection is gone, nothing is sent. */
export function failCall(context: StepContext, relay: Relay, call: Call, fault: Fault): void {
  const { requestId, phase } = call;
  const isSameConnection = call.generation === context.state.generation;
  if (phase === 'running') stopServer(context, relay, call);
  if (isSameConnection) sendError(context, requestId, fault);
  forget(context, relay, call, fault);
}

/**
 * Aborts the call at the server, now or at its first output. Before that output, the server might keep working after an
 * abort, and the bridge could not tell when it stops. Without a stream the output is the whole answer, which is worth
 * waiting for only if jobs share a resource with the server.
 */
function stopServer(context: StepContext, relay: Relay, { number, route, isStream, hasOutput }: Call): void {
  if (route.method === 'GET') context.effects.push({ kind: 'abortCall', call: number });
  else if (hasOutput || !(isStream || hasUses(relay))) closeCall(context, relay, number);
  else relay.abandoned.set(number, context.now + SERVER_STOP_MS);
}

/** Closes the connection to the server. */
export function closeCall({ now, effects }: StepContext, relay: Relay, call: number): void {
  effects.push({ kind: 'abortCall', call });
  relay.abandoned.delete(call);
  relay.hold.keepUntil = now + ABORT_HOLD_MS;
}

/** Closes the abandoned calls whose deadline is at or before `until`, or by default all of them. */
export function closeAbandoned(context: StepContext, relay: Relay, until = Number.POSITIVE_INFINITY): void {
  for (const [call, limit] of relay.abandoned) if (limit <= until) closeCall(context, relay, call);
}

/** Refuses the calls that have not reached the server. */
export function refuseWaiting(context: StepContext, relay: Relay, fault: Fault): void {
  for (const { requestId } of callsIn(relay, 'waiting')) {
    relay.calls.delete(requestId);
    refuseRequest(context, requestId, fault);
  }
}

function sendError(context: StepContext, requestId: string, { code, message }: Fault): void {
  send(context, { type: 'llm.error', id: nextId(context), payload: { requestId, code, message } });
}

function forget(
  context: StepContext,
  relay: Relay,
  { requestId, route, status, bytes, since }: Call,
  fault: Fault | null,
): void {
  relay.calls.delete(requestId);
  relay.counts[fault === null && (status ?? 0) < 400 ? 'served' : 'failed'] += 1;
  const ms = Math.round(context.now - since);
  const fields = { requestId: printable(requestId), path: route.path, status, bytes, ms };
  if (fault === null) return log(context, 'info', 'model.answered', fields);
  const reason = `a model request ended: ${fault.message}${fault.cause === undefined ? '' : `: ${fault.cause}`}`;
  log(context, 'info', 'model.failed', { ...fields, code: fault.code, reason });
}
