/**
 * Admits or refuses `llm.request`. The gateway supplies the body, but can call only the methods and paths in
 * `LLM_ROUTES`.
 */
import { isJsonObject, type Malformed } from '@reelhost/reelbolt-protocol';
import { LLM_LIMITS, LLM_ROUTES, type LlmRequest, utf8Bytes } from '@reelhost/reelbolt-protocol/internal';
import type { BridgeState, OpenLink } from '../state.js';
import type { StepContext } from '../step-context.js';
import { type Fault, failCall, refuseRequest } from './call-ends.js';
import { startCall } from './hold.js';
import type { Call, Relay } from './relay-state.js';

/** If the model relay has delayed a planned reconnect for this long, it rejects new requests to become idle. */
const RENEWAL_TIMEOUT_MS = 300_000;
/**
 * How many relayed requests may wait, each with its prompt in memory. ReelBolt's gateway sends at most 16 at a time.
 */
const MAX_WAITING = 64;

const DRAINING: Fault = { code: 'disabled', message: 'this runner is draining' };
export const PAUSED: Fault = { code: 'disabled', message: 'this runner is paused' };

export function requested(context: StepContext, link: OpenLink, request: LlmRequest): void {
  const { state, now } = context;
  const { relay } = state;
  const { requestId, method, path, body = '', timeoutSec } = request;
  const refuse = (fault: Fault): void => refuseRequest(context, requestId, fault);
  if (relay === null) return refuse({ code: 'disabled', message: 'this runner shares no model' });
  const route = LLM_ROUTES.find((each) => each.method === method && each.path === path);
  if (route === undefined) return refuse({ code: 'unsupported_path', message: 'this method and path are not served' });
  if (relay.calls.has(requestId)) return refuse({ code: 'bad_request', message: 'this requestId is in use' });
  const fault = (method === 'POST' ? bodyFault(body) : null) ?? hostFault(context, link, relay);
  if (fault !== null) return refuse(fault);
  relay.lastNumber += 1;
  const call: Call = {
    number: relay.lastNumber,
    requestId,
    generation: state.generation,
    route,
    isStream: request.stream,
    since: now,
    deadline: now + (timeoutSec || LLM_LIMITS.defaultTimeoutSec) * 1_000,
    phase: 'waiting',
    body: method === 'POST' ? body : null,
    status: null,
    hasOutput: false,
    completion: null,
    unsent: '',
    isPaused: false,
    seq: 0,
    bytes: 0,
    failure: null,
  };
  relay.calls.set(requestId, call);
  if (method === 'POST') relay.hold.askAt = now;
  else startCall(context, relay, call);
}

function bodyFault(body: string): Fault | null {
  const { bodyBytes } = LLM_LIMITS;
  if (utf8Bytes(body, bodyBytes) > bodyBytes) {
    return { code: 'too_large', message: `the body has more than ${bodyBytes} bytes` };
  }
  try {
    if (isJsonObject(JSON.parse(body))) return null;
  } catch {
    // Discard the parser's error, because it would quote the prompt.
  }
  return { code: 'bad_request', message: 'the body is not a JSON object' };
}

function hostFault({ state, now }: StepContext, link: OpenLink, { calls, settings }: Relay): Fault | null {
  const fault = link.gatewayDrains ? DRAINING : disabledFault(state);
  if (fault !== null) return fault;
  if (now > (link.renewalWaitsSince ?? now) + RENEWAL_TIMEOUT_MS) {
    return { code: 'busy', message: 'this runner reconnects' };
  }
  if (calls.size < settings.concurrency + MAX_WAITING) return null;
  return { code: 'busy', message: `${MAX_WAITING} requests are waiting already` };
}

/** Why no request may start on this host now, or null. */
export function disabledFault({ drain, paused, isPausedByGateway }: BridgeState): Fault | null {
  if (drain !== null) return DRAINING;
  return paused || isPausedByGateway ? PAUSED : null;
}

/**
 * Rejects a malformed request, so that the gateway does not wait for its timeout. `detail` quotes none of its values.
 */
export function malformedRequest(context: StepContext, { type, requestId, detail }: Malformed): void {
  if (type !== 'llm.request' || requestId === undefined) return;
  refuseRequest(context, requestId, { code: 'bad_request', message: detail });
}

/** Cancels a call. An unknown id is ignored, because the call may have ended while the cancel was in transit. */
export function cancelled(context: StepContext, requestId: string): void {
  const { relay } = context.state;
  const call = relay?.calls.get(requestId);
  if (relay === null || call === undefined) return;
  failCall(context, relay, call, { code: 'cancelled', message: 'the gateway cancelled the request' });
}
