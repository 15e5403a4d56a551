/** Admits or refuses `llm.request`. The gateway chooses one of the fixed routes and a body, and nothing else. */
import { isJsonObject, type Malformed } from '@reelhost/reelbolt-protocol';
import { LLM_LIMITS, LLM_ROUTES, type LlmRequest, utf8Bytes } from '@reelhost/reelbolt-protocol/internal';
import type { OpenLink } from '../state.js';
import type { Turn } from '../turn.js';
import { type Fault, failCall, refuseRequest } from './call-ends.js';
import { askHold, startCall } from './hold.js';
import type { Call, Relay } from './relay-state.js';

/** How long a due renewal of the connection waits for a gap between requests, before it makes one. */
const RENEWAL_PATIENCE_MS = 30_000;

export function requested(turn: Turn, link: OpenLink, request: LlmRequest): void {
  const { state, now } = turn;
  const { relay } = state;
  const { requestId, method, path, body = '', timeoutSec } = request;
  const refuse = (fault: Fault): void => refuseRequest(turn, requestId, fault);
  if (relay === null) return refuse({ code: 'disabled', message: 'this runner shares no model' });
  const route = LLM_ROUTES.find((each) => each.method === method && each.path === path);
  if (route === undefined) return refuse({ code: 'unsupported_path', message: 'this method and path are not served' });
  if (relay.calls.has(requestId)) return refuse({ code: 'bad_request', message: 'this requestId is in use' });
  const fault = (method === 'POST' ? bodyFault(body) : null) ?? hostFault(turn, link, relay);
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
    phase: 'asking',
    body: method === 'POST' ? body : null,
    status: null,
    unsent: '',
    isPaused: false,
    seq: 0,
    bytes: 0,
    failure: null,
  };
  relay.calls.set(requestId, call);
  if (method === 'POST') askHold(turn, relay, call.number);
  else startCall(turn, call);
}

function bodyFault(body: string): Fault | null {
  const { bodyBytes } = LLM_LIMITS;
  if (utf8Bytes(body, bodyBytes) > bodyBytes) {
    return { code: 'too_large', message: `the body has more than ${bodyBytes} bytes` };
  }
  try {
    if (isJsonObject(JSON.parse(body))) return null;
  } catch {
    // The error would quote the prompt.
  }
  return { code: 'bad_request', message: 'the body is not a JSON object' };
}

function hostFault({ state, now }: Turn, link: OpenLink, { calls, settings }: Relay): Fault | null {
  if (state.drain !== null || link.gatewayDrains) return { code: 'disabled', message: 'this runner is draining' };
  if (state.paused || state.isPausedByGateway) return { code: 'disabled', message: 'this runner is paused' };
  if (state.broker !== 'ready') return { code: 'busy', message: 'the local broker is not available' };
  if (link.successor !== null || now > (link.renewalWaitsSince ?? now) + RENEWAL_PATIENCE_MS) {
    return { code: 'busy', message: 'this runner reconnects' };
  }
  if (calls.size < settings.concurrency) return null;
  return { code: 'busy', message: `this runner serves ${settings.concurrency} requests at once` };
}

/** Without an answer the gateway would wait for its whole timeout. `detail` holds no value of the message. */
export function malformedRequest(turn: Turn, { type, requestId, detail }: Malformed): void {
  if (type !== 'llm.request' || requestId === undefined) return;
  refuseRequest(turn, requestId, { code: 'bad_request', message: detail });
}

/** A cancel may cross the end of its request, so an unknown id is no fault. */
export function cancelled(turn: Turn, requestId: string): void {
  const { relay } = turn.state;
  const call = relay?.calls.get(requestId);
  if (relay === null || call === undefined) return;
  failCall(turn, relay, call, { code: 'cancelled', message: 'the gateway cancelled the request' });
}
