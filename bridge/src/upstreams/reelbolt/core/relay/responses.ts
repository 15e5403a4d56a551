/**
 * Turns the server's response into messages. The calls send their text round-robin while the send window has capacity.
 * Other text is buffered, and a call whose buffer is full stops reading from the server.
 */
import type { RunnerDraft } from '@reelhost/reelbolt-protocol';
import { LLM_LIMITS, utf8Bytes } from '@reelhost/reelbolt-protocol/internal';
import { type ModelEvent, rejectsKey } from '../../../../core/model-server.js';
import type { OpenLink } from '../state.js';
import { nextId, openLink, type StepContext, send } from '../step-context.js';
import { completeCall, failCall } from './call-ends.js';
import { Completion } from './completion.js';
import type { Call, Relay } from './relay-state.js';

/** A relayed request stops reading from the model server while it has more unsent characters than this. */
const MAX_UNSENT_CHARS = 64 * 1024;
/**
 * The size limit for the text of one `llm.response.chunk` follows the send window, between these two bounds. It counts
 * bytes after JSON escaping. The lower bound avoids many tiny messages when the window is small.
 */
const MIN_PIECE_BYTES = 1024;
const MAX_PIECE_BYTES = 32 * 1024;
/** The maximum size of an `llm.response.chunk` payload without its text, even with a fully escaped request id. */
const MAX_FIELDS_BYTES = 1024;

export function headReceived(
  context: StepContext,
  relay: Relay,
  call: Call,
  head: ModelEvent & { kind: 'callAnswered' },
): void {
  const link = openLink(context.state);
  if (link === null) return;
  // A content length counts as output, because a server knows the size only when it has finished.
  call.hasOutput = head.bytes !== null;
  if ((head.bytes ?? 0) > call.route.responseBytes) return failTooLarge(context, relay, call);
  const { status, contentType: given } = head;
  const isUsable = given !== null && given.length <= LLM_LIMITS.contentTypeBytes && /^[\x20-\x7e]+$/.test(given);
  const payload = { requestId: call.requestId, status, contentType: isUsable ? given : undefined };
  call.status = status;
  if (rejectsKey(status)) relay.isKeyRejected = true;
  else if (status < 300 && call.route.method === 'POST') relay.isKeyRejected = false;
  if (status < 300) call.completion = Completion.of(given, call.isStream && call.route.path === '/v1/chat/completions');
  sendCounted(context, link, { type: 'llm.response.start', id: nextId(context), payload });
}

export function bodyReceived(context: StepContext, relay: Relay, call: Call, text: string): void {
  call.bytes += utf8Bytes(text);
  call.hasOutput ||= isOutput(text);
  if (call.bytes > call.route.responseBytes) return failTooLarge(context, relay, call);
  call.unsent += text;
  call.completion?.add(text);
}

/** Whether the text is output of the model. Blank lines and an event stream's comments are only keep-alives. */
export function isOutput(text: string): boolean {
  return /^[ \t]*[^:\s]/m.test(text);
}

function failTooLarge(context: StepContext, relay: Relay, call: Call): void {
  const message = `the response has more than ${call.route.responseBytes} bytes`;
  failCall(context, relay, call, { code: 'too_large', message });
}

/** Sends as much buffered response text as the send window allows, and ends the requests that are fully sent. */
export function flush(context: StepContext, relay: Relay, link: OpenLink): void {
  // Round-robin: a request that sends text moves to the end of the map, so this loop visits it again after the others.
  for (const call of relay.calls.values()) {
    if (call.unsent === '') continue;
    const capacity = link.relayWindow.room(context.now);
    if (capacity <= 0) break;
    relay.calls.delete(call.requestId);
    relay.calls.set(call.requestId, call);
    sendChunk(context, relay, link, call, capacity);
  }
  pingWhenDue(context, link);
  for (const call of relay.calls.values()) {
    const isFull = call.unsent.length > MAX_UNSENT_CHARS;
    if (isFull !== call.isPaused)
      context.effects.push({ kind: isFull ? 'pauseCall' : 'resumeCall', call: call.number });
    call.isPaused = isFull;
    if (call.phase !== 'flushing' || call.unsent !== '') continue;
    if (call.failure === null) completeCall(context, relay, call);
    else
      failCall(context, relay, call, { code: 'server_unreachable', message: 'the server failed', cause: call.failure });
  }
}

function sendChunk(context: StepContext, relay: Relay, link: OpenLink, call: Call, capacity: number): void {
  const most = Math.min(Math.max(capacity, MIN_PIECE_BYTES), MAX_PIECE_BYTES, link.maxPayloadBytes - MAX_FIELDS_BYTES);
  const data = call.unsent.slice(0, fittingLength(call.unsent, most));
  const payload = { requestId: call.requestId, seq: call.seq, data };
  call.unsent = call.unsent.slice(data.length);
  call.seq += 1;
  if (data !== '' && sendCounted(context, link, { type: 'llm.response.chunk', id: nextId(context), payload })) return;
  failCall(context, relay, call, { code: 'too_large', message: 'the gateway takes no message of this size' });
}

/** The length of the longest prefix of whole characters that has at most `maxBytes` in a JSON string. */
function fittingLength(text: string, maxBytes: number): number {
  let length = 0;
  for (let bytes = 0; length < text.length; ) {
    const point = text.codePointAt(length) ?? 0;
    bytes += jsonBytes(point);
    if (bytes > maxBytes) break;
    length += point > 0xffff ? 2 : 1;
  }
  return length;
}

/** Returns an upper bound for a character's size in JSON. Some control characters have a shorter escape. */
function jsonBytes(point: number): number {
  if (point < 0x20) return 6;
  if (point < 0x80) return point === 0x22 || point === 0x5c ? 2 : 1;
  return point < 0x800 ? 2 : point < 0x10000 ? 3 : 4;
}

function sendCounted(context: StepContext, link: OpenLink, draft: RunnerDraft): boolean {
  const written = send(context, draft);
  if (written?.ok !== true) return false;
  link.relayWindow.count(Math.max(written.text.length, written.payloadBytes), context.now);
  pingWhenDue(context, link);
  return true;
}

/**
 * Sends a due ping, which measures how much relayed text the gateway has read. No ping is sent while a large request
 * arrives, because ReelBolt's gateway drops the connection if its pong waits 5 s behind that request. Heartbeats cannot
 * replace these frequent pings, because each heartbeat causes work in the gateway's database.
 */
function pingWhenDue({ state, now, effects }: StepContext, link: OpenLink): void {
  if (link.receivingSince !== null) return;
  const sequenceNumber = link.relayWindow.duePing(now);
  if (sequenceNumber !== null) effects.push({ kind: 'ping', generation: state.generation, mark: sequenceNumber });
}
