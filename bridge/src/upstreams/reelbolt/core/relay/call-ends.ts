/**
 * Ends relayed requests, and sends their last message. The log gets ids, sizes and outcomes, never a prompt or answer.
 */
import { printable } from '@reelhost/reelbolt-protocol';
import type { LlmErrorCode } from '@reelhost/reelbolt-protocol/internal';
import { log, nextId, type StepContext, send } from '../step-context.js';
import { type Call, callsIn, hasUses, type Relay } from './relay-state.js';

/**
 * The error of a relayed request. Neither `message` nor `cause` quotes the model server. `cause` may name files of this
 * host, so it is only logged.
 */
export type Fault = { readonly code: LlmErrorCode; readonly message: string; readonly cause?: string };

/**
 * How long the relay keeps its hold after aborting a request. The model server keeps working until it notices the
 * closed connection, when it next writes a token or checks the socket.
 */
const ABORT_HOLD_MS = 1_000;
/**
 * The longest wait for the model server's first output before an ended request is aborted. A server that is still
 * reading the prompt might keep working after its connection is closed.
 */
export const SERVER_STOP_MS = 120_000;

/** Sends `llm.error` for a relayed request that has not reached the model server. */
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

/**
 * Fails a relayed request at once, and discards its unsent response text. Sends `llm.error` unless the connection on
 * which the request arrived has ended.
 */
export function failCall(context: StepContext, relay: Relay, call: Call, fault: Fault): void {
  const { requestId, phase } = call;
  const isSameConnection = call.generation === context.state.generation;
  if (phase === 'running') stopServer(context, relay, call);
  if (isSameConnection) sendError(context, requestId, fault);
  forget(context, relay, call, fault);
}

/**
 * Aborts a request at the model server, now or later. A server that has produced no output yet might keep working after
 * an abort, for an unknown time. So the abort waits for the first output, for at most `SERVER_STOP_MS`.
 *
 * Two kinds of request are aborted at once even without output. One is a GET, which does not use the model. The other
 * is a request without streaming, if the relay shares no resource with jobs. Its first output would be the whole
 * answer.
 */
function stopServer(context: StepContext, relay: Relay, { number, route, isStream, hasOutput }: Call): void {
  if (route.method === 'GET') context.effects.push({ kind: 'abortCall', call: number });
  else if (hasOutput || !(isStream || hasUses(relay))) closeCall(context, relay, number);
  else relay.abandoned.set(number, context.now + SERVER_STOP_MS);
}

/** Closes a request's connection to the model server, and keeps the relay's hold for another `ABORT_HOLD_MS`. */
export function closeCall({ now, effects }: StepContext, relay: Relay, call: number): void {
  effects.push({ kind: 'abortCall', call });
  relay.abandoned.delete(call);
  relay.hold.keepUntil = now + ABORT_HOLD_MS;
}

/** Aborts the ended requests that the model server still works on, if their deadline is at or before `until`. */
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
