import { expect, test } from 'vitest';
import { Completion } from './completion.js';

const SSE = 'text/event-stream; charset=utf-8';
const JSON_TYPE = 'application/json';
const event = (finish_reason, index = 0, content = 'a') =>
  `data: ${JSON.stringify({ choices: [{ index, delta: { content }, finish_reason }] })}\n\n`;

test.each([
  ['both markers', true, SSE, `${event(null)}${event('stop')}data: [DONE]\n\n`],
  ['only [DONE], without a space or a line end', true, SSE, `${event(null)}data:[DONE]`],
  ['only finish_reason, with CRLF', true, SSE, `${event(null)}${event('length')}`.replaceAll('\n', '\r\n')],
  ['a stream without a content type', false, null, event(null)],
  ['no marker', false, SSE, event(null) + event('')],
  ['no event', false, SSE, ''],
  ['markers inside the text', false, SSE, event(null, 0, '\ndata: [DONE]\n"finish_reason":"stop"')],
  ['a cut last event', false, SSE, event('stop').slice(0, -4)],
  ['one of two choices finished', false, SSE, event(null, 1) + event('stop', 0)],
  ['an error before [DONE]', false, SSE, `${event(null)}data: {"error":{"code":500}}\n\ndata: [DONE]\n\n`],
  ['the error field of an older llama.cpp', false, SSE, `${event(null)}error: {"code":500}\n\ndata: [DONE]\n\n`],
  ['an abort of vLLM', false, SSE, `${event(null)}${event('abort')}data: [DONE]\n\n`],
  ['a stream that is labelled as JSON', true, JSON_TYPE, `${event('stop')}data: [DONE]\n\n`],
  ['JSON instead of a stream, without a content type', true, null, '\n{"choices":[{"finish_reason":"stop"}]}'],
  ['JSON whose finish_reason is an error', false, JSON_TYPE, '{"choices":[{"finish_reason":"error"}]}'],
  ['no JSON', false, JSON_TYPE, ''],
  ['JSON', true, JSON_TYPE, '{"choices":[{"finish_reason":"stop"}]}\n'],
  ['JSON whose finish_reason is null', false, JSON_TYPE, '{"choices":[{"finish_reason":null}]}'],
  ['cut JSON', false, JSON_TYPE, '{"choices":[{"finish_reason":"stop"}'],
])('a reply (%s) counts as complete: %s, wherever its text is split', (_what, isWhole, contentType, text) => {
  for (let at = 0; at <= text.length; at += 1) {
    const completion = Completion.of(contentType, true);
    completion.add(text.slice(0, at));
    completion.add(text.slice(at));
    expect(completion.fault() === null).toBe(isWhole);
  }
});
