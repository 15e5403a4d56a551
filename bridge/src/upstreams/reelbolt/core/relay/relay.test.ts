import { expect, test } from 'vitest';
import { Rig } from '../rig.test-kit.js';
import { statusOf } from '../status.js';

function relaying(uses = { gpu: 1 }, welcome = {}) {
  const rig = new Rig({ relay: { url: 'http://127.0.0.1:1', concurrency: 4, uses, units: {} } });
  rig.gatewayKind = 'reelbolt';
  rig.answering = true;
  rig.brokerUp().welcome([], welcome);
  const orders = (kind) => rig.effects.filter((order) => order.kind === kind);
  const answerHold = (state) =>
    rig.input({ kind: 'holdAnswered', ticket: orders('takeHold').at(-1).ticket, state, message: state });
  const ask = (requestId, state = 'held', timeoutSec = 0) => {
    const before = orders('takeHold').length;
    const payload = { requestId, method: 'POST', path: '/v1/chat/completions', body: '{}', stream: true, timeoutSec };
    rig.gateway({ type: 'llm.request', payload });
    if (state !== null && orders('takeHold').length > before) answerHold(state);
    return orders('callModel').at(-1)?.call;
  };
  const respond = (call, text) =>
    rig
      .input({ kind: 'callAnswered', call, status: 200, contentType: null, bytes: null })
      .input({ kind: 'callContinued', call, text });
  const pong = () => rig.input({ kind: 'pongReceived', generation: rig.generation, mark: orders('ping').at(-1).mark });
  const errors = () => rig.of('llm.error').map(({ payload }) => `${payload.requestId} ${payload.code}`);
  const textOf = (id) =>
    rig
      .of('llm.response.chunk')
      .map(({ payload }) => (payload.requestId === id ? payload.data : ''))
      .join('');
  return { rig, orders, answerHold, ask, respond, pong, errors, textOf };
}

test('a gateway that does not read gets one window, the server is paused, and heartbeats go on', () => {
  const { rig, orders, ask, respond, pong, textOf } = relaying();
  const call = ask('a');
  respond(call, 'x'.repeat(200_000)).advance(16_000);
  expect(textOf('a').length).toBeLessThan(17_000);
  expect([orders('pauseCall').length, rig.of('heartbeat').length]).toEqual([1, 1]);
  const small = ask('b');
  respond(small, 'token');
  pong();
  pong();
  expect(textOf('b')).toBe('token');
  rig.input({ kind: 'callEnded', call: small }).input({ kind: 'callEnded', call });
  expect(orders('releaseHold')).toHaveLength(1);
  while (rig.of('llm.response.end').length < 2) pong();
  expect([textOf('a').length, orders('resumeCall').length, rig.records]).toEqual([200_000, 1, []]);
});

test("chunks fit a gateway's smaller payload limit", () => {
  const { ask, respond, textOf } = relaying({}, { maxInlineBytes: 2_048 });
  respond(ask('a'), '\u0001'.repeat(2_000));
  expect(textOf('a')).toHaveLength(2_000);
});

test('without a timeout a request has five minutes, and its hold outlasts the abort', () => {
  const { rig, orders, ask, errors } = relaying();
  ask('a');
  rig.advance(299_999);
  expect(errors()).toEqual([]);
  rig.advance(1);
  expect([errors(), orders('abortCall').length, orders('releaseHold')]).toEqual([['a timeout'], 1, []]);
  rig.advance(1_000);
  expect(orders('releaseHold')).toHaveLength(1);
});

test('a silent broker and a cancel before its answer start nothing, and leave no hold', () => {
  const { rig, orders, answerHold, ask, errors } = relaying();
  ask('a', null);
  rig.advance(5_000);
  ask('b', null);
  rig.gateway({ type: 'llm.cancel', payload: { requestId: 'b' } });
  answerHold('held');
  expect([errors(), orders('callModel'), orders('releaseHold').length]).toEqual([['a busy', 'b cancelled'], [], 2]);
});

test('a request whose hold the new broker has lost is ended', () => {
  const { rig, answerHold, ask, errors } = relaying();
  ask('a');
  rig.input({ kind: 'brokerLost' });
  ask('b');
  rig.input({ kind: 'brokerConnected' });
  answerHold('refused');
  expect(errors()).toEqual(['b busy', 'a busy']);
});

test('a broker without holds serves only a relay without resources', () => {
  const [plain, sharing] = [relaying({}), relaying()];
  expect([plain.ask('a', 'unsupported'), sharing.ask('a', 'unsupported')]).toEqual([1, undefined]);
  expect(sharing.errors()).toEqual(['a disabled']);
});

test('new models renew the connection between requests, and overlapping ones cannot put that off for ever', () => {
  const { rig, ask, errors } = relaying();
  const first = ask('a');
  rig.input({ kind: 'modelsListed', serverKind: 'vllm', models: ['b', 'a'] }).advance(20_000);
  const second = ask('b');
  rig.input({ kind: 'callFailed', call: first, reason: 'gone' }).advance(20_000);
  ask('c');
  expect([errors(), rig.of('bye')]).toEqual([['a server_unreachable', 'c busy'], []]);
  rig.input({ kind: 'callFailed', call: second, reason: 'gone' });
  expect(rig.of('bye')).toHaveLength(1);
});

test('the status says so if the gateway is one that relays nothing', () => {
  const { rig } = relaying();
  expect(statusOf(rig.state, rig.now).model).not.toHaveProperty('isUnused');
  rig.gatewayKind = 'reelhost';
  rig.closed().advance(1_000).welcome();
  expect(statusOf(rig.state, rig.now).model).toMatchObject({ isUnused: true });
});

test('a drain waits for a request until its limit', () => {
  const { rig, ask, errors } = relaying();
  ask('a');
  rig.input({ kind: 'stopRequested', reason: 'shutdown' }).advance(119_000);
  expect(rig.of('bye')).toEqual([]);
  rig.advance(1_000);
  expect([errors(), rig.of('bye').length]).toEqual([['a cancelled'], 1]);
});
