/**
 * Turns the server's response into messages. Text leaves at once while the window has room, and the calls take turns. The
 * rest waits here, and above a bound the server is not read any more.
 */
import type { RunnerDraft } from '@reelhost/reelbolt-protocol';
import { LLM_LIMITS, utf8Bytes } from '@reelhost/reelbolt-protocol/internal';
import { type ModelEvent, rejectsKey } from '../../../../core/model-server.js';
import type { OpenLink } from '../state.js';
import { nextId, openLink, send, type Turn } from '../turn.js';
import { completeCall, failCall } from './call-ends.js';
import { Completion } from './completion.js';
import type { Call, Relay } from './relay-state.js';

/** With more unsent characters than this, a call stops reading. */
const MAX_UNSENT_CHARS = 64 * 1024;
/** The text of a chunk, as JSON. A small window still gets chunks that are worth their envelope. */
const MIN_PIECE_BYTES = 1024;
const MAX_PIECE_BYTES = 32 * 1024;
/** A chunk's payload without its text, if every byte of the request id is escaped. */
const MAX_FIELDS_BYTES = 1024;

export function answered(turn: Turn, relay: Relay, call: Call, head: ModelEvent & { kind: 'callAnswered' }): void {
  const link = openLink(turn.state);
  if (link === null) return;
  // A server knows the size only when it has finished.
  call.hasOutput = head.bytes !== null;
  if ((head.bytes ?? 0) > call.route.responseBytes) return failTooLarge(turn, relay, call);
  const { status, contentType: given } = head;
  const isUsable = given !== null && given.length <= LLM_LIMITS.contentTypeBytes && /^[\x20-\x7e]+$/.test(given);
  const payload = { requestId: call.requestId, status, contentType: isUsable ? given : undefined };
  call.status = status;
  if (rejectsKey(status)) relay.isKeyRejected = true;
  else if (status < 300 && call.route.method === 'POST') relay.isKeyRejected = false;
  if (status < 300) call.completion = Completion.of(given, call.isStream && call.route.path === '/v1/chat/completions');
  sendCounted(turn, link, { type: 'llm.response.start', id: nextId(turn), payload });
}

export function continued(turn: Turn, relay: Relay, call: Call, text: string): void {
  call.bytes += utf8Bytes(text);
  call.hasOutput ||= isOutput(text);
  if (call.bytes > call.route.responseBytes) return failTooLarge(turn, relay, call);
  call.unsent += text;
  call.completion?.add(text);
}

/** Blank lines and the comments of an event stream only keep a connection alive. */
export function isOutput(text: string): boolean {
  return /^[ \t]*[^:\s]/m.test(text);
}

function failTooLarge(turn: Turn, relay: Relay, call: Call): void {
  const message = `the response has more than ${call.route.responseBytes} bytes`;
  failCall(turn, relay, call, { code: 'too_large', message });
}

/** Sends what the window allows, and ends the calls that have nothing left. */
export function flush(turn: Turn, relay: Relay, link: OpenLink): void {
  // A call that has sent goes to the end of the map, where this loop meets it again.
  for (const call of relay.calls.values()) {
    if (call.unsent === '') continue;
    const room = link.relayWindow.room(turn.now);
    if (room <= 0) break;
    relay.calls.delete(call.requestId);
    relay.calls.set(call.requestId, call);
    sendChunk(turn, relay, link, call, room);
  }
  pingWhenDue(turn, link);
  for (const call of relay.calls.values()) {
    const isFull = call.unsent.length > MAX_UNSENT_CHARS;
    if (isFull !== call.isPaused) turn.orders.push({ kind: isFull ? 'pauseCall' : 'resumeCall', call: call.number });
    call.isPaused = isFull;
    if (call.phase !== 'flushing' || call.unsent !== '') continue;
    if (call.failure === null) completeCall(turn, relay, call);
    else failCall(turn, relay, call, { code: 'server_unreachable', message: 'the server failed', cause: call.failure });
  }
}

function sendChunk(turn: Turn, relay: Relay, link: OpenLink, call: Call, room: number): void {
  const most = Math.min(Math.max(room, MIN_PIECE_BYTES), MAX_PIECE_BYTES, link.maxPayloadBytes - MAX_FIELDS_BYTES);
  const data = call.unsent.slice(0, fittingLength(call.unsent, most));
  const payload = { requestId: call.requestId, seq: call.seq, data };
  call.unsent = call.unsent.slice(data.length);
  call.seq += 1;
  if (data !== '' && sendCounted(turn, link, { type: 'llm.response.chunk', id: nextId(turn), payload })) return;
  failCall(turn, relay, call, { code: 'too_large', message: 'the gateway takes no message of this size' });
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

/** An upper bound: some control characters have a shorter escape. */
function jsonBytes(point: number): number {
  if (point < 0x20) return 6;
  if (point < 0x80) return point === 0x22 || point === 0x5c ? 2 : 1;
  return point < 0x800 ? 2 : point < 0x10000 ? 3 : 4;
}

function sendCounted(turn: Turn, link: OpenLink, draft: RunnerDraft): boolean {
  const written = send(turn, draft);
  if (written?.ok !== true) return false;
  link.relayWindow.count(Math.max(written.text.length, written.payloadBytes), turn.now);
  pingWhenDue(turn, link);
  return true;
}

/**
 * ReelBolt's gateway drops the connection if a pong waits 5 s behind a large request. Heartbeats cannot replace these
 * frequent pings, because each one costs it work in its database.
 */
function pingWhenDue({ state, now, orders }: Turn, link: OpenLink): void {
  if (link.receivingSince !== null) return;
  const mark = link.relayWindow.duePing(now);
  if (mark !== null) orders.push({ kind: 'ping', generation: state.generation, mark });
}
