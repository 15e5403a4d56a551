import { expect, test } from 'vitest';
import { media, Rig } from '../rig.test-kit.js';
import { statusOf } from '../status.js';

function relaying(uses = { gpu: 1 }, welcome = {}, settings = {}) {
  const rig = new Rig({ relay: { url: 'http://127.0.0.1:1', concurrency: 4, uses, units: {}, ...settings } });
  rig.gatewayKind = 'reelbolt';
  rig.answering = true;
  rig.brokerUp().welcome([], welcome);
  const effects = (kind) => rig.effects.filter((effect) => effect.kind === kind);
  const answerOnce = (state) =>
    rig.input({ kind: 'holdAnswered', ticket: effects('takeHold').at(-1).ticket, state, message: state });
  /** After a start the relay asks again, to give up that request's place. */
  const answerHold = (state) => {
    const started = effects('callModel').length;
    answerOnce(state);
    return effects('callModel').length > started ? answerHold(state) : rig;
  };
  const ask = (requestId, state = 'held', timeoutSec = 0, stream = true) => {
    const before = effects('takeHold').length;
    const payload = { requestId, method: 'POST', path: '/v1/chat/completions', body: '{}', stream, timeoutSec };
    rig.gateway({ type: 'llm.request', payload });
    if (state !== null && effects('takeHold').length > before) answerHold(state);
    return effects('callModel').at(-1)?.call;
  };
  const respond = (call, text) =>
    rig
      .input({ kind: 'callAnswered', call, status: 200, contentType: null, bytes: null })
      .input({ kind: 'callContinued', call, text });
  const pong = () => rig.input({ kind: 'pongReceived', generation: rig.generation, mark: effects('ping').at(-1).mark });
  const errors = () => rig.of('llm.error').map(({ payload }) => `${payload.requestId} ${payload.code}`);
  const textOf = (id) =>
    rig
      .of('llm.response.chunk')
      .map(({ payload }) => (payload.requestId === id ? payload.data : ''))
      .join('');
  const finish = (call) => respond(call, 'data: [DONE]\n\n').input({ kind: 'callEnded', call });
  const cancel = (requestId) => rig.gateway({ type: 'llm.cancel', payload: { requestId } });
  /** The broker gives the same answer for a while. */
  const poll = (state, ms = 250) => {
    for (let at = 0; at < ms; at += 250) {
      rig.advance(250);
      answerHold(state);
    }
  };
  const count = (kind) => effects(kind).length;
  return { finish, cancel, poll, count, rig, effects, answerOnce, answerHold, ask, respond, pong, errors, textOf };
}

test('a gateway that does not read gets one window, the server is paused, and heartbeats go on', () => {
  const { rig, effects, ask, respond, pong, textOf } = relaying();
  const call = ask('a');
  respond(call, 'x'.repeat(200_000)).advance(16_000);
  expect(textOf('a').length).toBeLessThan(17_000);
  expect([effects('pauseCall').length, rig.of('heartbeat').length]).toEqual([1, 1]);
  const small = ask('b');
  respond(small, 'token');
  pong();
  pong();
  expect(textOf('b')).toBe('token');
  for (const each of [small, call]) {
    rig.input({ kind: 'callContinued', call: each, text: '\ndata: [DONE]' }).input({ kind: 'callEnded', call: each });
  }
  expect(effects('releaseHold')).toHaveLength(1);
  for (let pongs = 0; pongs < 1_000; pongs += 1) pong();
  expect(rig.of('llm.response.end')).toHaveLength(2);
  expect([textOf('a').length, effects('resumeCall').length, rig.records]).toEqual([200_013, 1, []]);
});

test('no ping is sent while a large request arrives, and the answer is completed afterwards', () => {
  const { rig, ask, respond, pong, count, textOf } = relaying();
  const call = ask('a');
  rig.input({ kind: 'linkReceiving', generation: rig.generation, isReceiving: true });
  respond(call, 'x'.repeat(200_000)).advance(6_000);
  expect(count('ping')).toBe(0);
  expect(textOf('a').length).toBeLessThan(7 * 17_000);
  rig.input({ kind: 'linkReceiving', generation: rig.generation, isReceiving: false });
  for (let pongs = 0; pongs < 20; pongs += 1) pong();
  expect(textOf('a')).toHaveLength(200_000);
});

test("chunks fit a gateway's smaller payload limit", () => {
  const { ask, respond, textOf } = relaying({}, { maxInlineBytes: 2_048 });
  respond(ask('a'), '\u0001'.repeat(2_000));
  expect(textOf('a')).toHaveLength(2_000);
});

test('without a timeout a request has five minutes, and its hold outlasts the abort', () => {
  const { rig, effects, ask, respond, errors } = relaying();
  respond(ask('a'), 'data: {}');
  rig.advance(299_999);
  expect(errors()).toEqual([]);
  rig.advance(1);
  expect([errors(), effects('abortCall').length, effects('releaseHold')]).toEqual([['a timeout'], 1, []]);
  rig.advance(1_000);
  expect(effects('releaseHold')).toHaveLength(1);
});

test("a request waits while a job has the resources, and keeps its position in the broker's queue", () => {
  const { rig, effects, ask, poll, count, errors } = relaying();
  ask('a', 'refused');
  poll('refused', 2_000);
  expect([count('callModel'), statusOf(rig.state, rig.now).model]).toMatchObject([0, { active: 0, waiting: 1 }]);
  poll('held');
  expect([count('callModel'), errors()]).toEqual([1, []]);
  expect(effects('takeHold').map(({ request }) => request.waiters)).toEqual([...Array(10).fill([1]), []]);
});

test('requests beyond the concurrency start in their order, each after the jobs that wait by then', () => {
  const { answerHold, ask, finish, poll, count, errors, textOf } = relaying({ gpu: 1 }, {}, { concurrency: 1 });
  const first = ask('a');
  ask('b');
  ask('c');
  finish(first);
  expect(count('releaseHold')).toBe(0);
  answerHold('wanted');
  expect([count('callModel'), count('releaseHold')]).toEqual([1, 1]);
  poll('held', 1_000);
  finish(2);
  expect([count('callModel'), textOf('b'), errors()]).toEqual([2, 'data: [DONE]\n\n', []]);
});

test.each([
  ['a cancel', ({ cancel }) => cancel('a'), ['a cancelled']],
  ['its timeout', ({ rig }) => rig.sleep(10_000), ['a timeout']],
  ['a lost connection', ({ rig }) => rig.closed(), []],
  ['a pause', ({ rig }) => rig.input({ kind: 'pauseChanged', paused: true }), ['a disabled']],
  ['a drain', ({ rig }) => rig.input({ kind: 'stopRequested', reason: 'shutdown' }), ['a disabled']],
])('after %s a waiting request never reaches the model, and leaves no hold', (_what, happen, expected) => {
  const relay = relaying();
  const { rig, answerHold, ask, count, errors } = relay;
  ask('a', 'refused', 10);
  rig.advance(250);
  happen(relay);
  answerHold('held');
  expect([errors(), count('callModel'), count('releaseHold')]).toEqual([expected, 0, 1]);
});

test('the broker is notified when no request waits any more, and is then no longer polled', () => {
  const { effects, ask, cancel, poll } = relaying();
  ask('a', 'refused');
  cancel('a');
  poll('refused', 2_000);
  expect(effects('takeHold').map(({ request }) => request.waiters)).toEqual([[1], []]);
});

test('a request queues at the broker while the server is full, and a grant starts only the oldest', () => {
  const { effects, answerOnce, ask, finish, poll, count } = relaying({ gpu: 1 }, {}, { concurrency: 2 });
  const lastWaiters = () => effects('takeHold').at(-1).request.waiters;
  for (const id of 'abcd') ask(id);
  poll('held', 1_000);
  expect([count('callModel'), lastWaiters()]).toEqual([2, [3, 4]]);
  finish(1);
  finish(2);
  answerOnce('held');
  expect([count('callModel'), lastWaiters()]).toEqual([3, [4]]);
  poll('wanted', 1_000);
  expect([count('callModel'), count('releaseHold')]).toEqual([3, 0]);
});

test('a cancelled call is aborted for a waiting request, but not while that request waits for a job', () => {
  const { effects, ask, cancel, poll, count } = relaying({ gpu: 1 }, {}, { concurrency: 2 });
  for (const id of 'ab') ask(id, 'held', 0, false);
  for (const id of 'ab') cancel(id);
  expect([ask('c'), effects('abortCall')]).toEqual([3, [{ kind: 'abortCall', call: 1 }]]);
  ask('d', 'wanted');
  poll('wanted', 5_000);
  expect([count('callModel'), count('abortCall'), count('releaseHold')]).toEqual([3, 1, 0]);
});

test('a rejected key is shown until the server accepts the key for the same kind of request', () => {
  const { rig, ask, finish } = relaying();
  const isRejected = () => statusOf(rig.state, rig.now).model.isKeyRejected === true;
  const list = () => rig.input({ kind: 'modelsListed', serverKind: 'llamacpp', models: ['a'] });
  rig.input({ kind: 'listingFailed', reason: 'no', isKeyRejected: true });
  expect(isRejected()).toBe(true);
  list();
  expect(isRejected()).toBe(false);
  rig.input({ kind: 'callAnswered', call: ask('a'), status: 401, contentType: null, bytes: 0 });
  list();
  expect(isRejected()).toBe(true);
  finish(ask('b'));
  expect(isRejected()).toBe(false);
});

test('the number of waiting requests has a limit', () => {
  const { ask, errors } = relaying();
  for (let at = 1; at <= 69; at += 1) ask(String(at));
  expect(errors()).toEqual(['69 busy']);
});

test('a request waits for a restart of the broker, and one that loses its hold in the restart fails', () => {
  const { rig, answerHold, ask, poll, count, errors } = relaying();
  ask('a');
  rig.input({ kind: 'brokerLost' });
  ask('b');
  rig.input({ kind: 'brokerConnected' });
  answerHold('refused');
  expect([errors(), count('abortCall')]).toEqual([['a busy'], 1]);
  poll('held');
  expect(count('callModel')).toBe(2);
});

test.each([
  ['its first output', ({ rig }) => rig.input({ kind: 'callContinued', call: 1, text: 'data: {}' })],
  ['its failure', ({ rig }) => rig.input({ kind: 'callFailed', call: 1, reason: 'gone' })],
  ['two minutes', ({ rig }) => rig.advance(30_000)],
  ['a pause of running work', ({ rig }) => rig.input({ kind: 'pauseChanged', paused: true, holdsRunning: true })],
])('a server that is reading a cancelled prompt keeps the hold until %s', (_what, happen) => {
  const relay = relaying();
  const { rig, ask, respond, cancel, count, errors, textOf } = relay;
  const call = ask('a');
  cancel('a');
  respond(call, ': ping\n\n').advance(90_000);
  expect([errors(), count('abortCall'), count('releaseHold')]).toEqual([['a cancelled'], 0, 0]);
  happen(relay);
  rig.advance(1_000);
  expect([count('releaseHold'), textOf('a'), statusOf(rig.state, rig.now).model.active]).toEqual([1, '', 0]);
});

test('without resources, a cancel closes a request without a stream at once', () => {
  const { ask, cancel, count } = relaying({});
  ask('a', 'held', 0, false);
  cancel('a');
  expect(count('abortCall')).toBe(1);
});

test.each([null, 'ended with exit code 1'])('a job gets the hold after the unload command (problem: %s)', (problem) => {
  const { rig, ask, finish, poll, count } = relaying({ gpu: 1 }, {}, { canUnload: true });
  finish(ask('a'));
  poll('held', 10_000);
  const second = ask('b');
  poll('wanted', 1_000);
  expect(count('unloadModel')).toBe(0);
  finish(second);
  poll('wanted');
  ask('c');
  rig.advance(5_000);
  expect([count('unloadModel'), count('releaseHold'), count('callModel')]).toEqual([1, 0, 2]);
  rig.input({ kind: 'modelUnloaded', problem });
  poll('wanted');
  poll('refused', 1_000);
  expect([count('unloadModel'), count('releaseHold')]).toEqual([1, 1]);
  expect(statusOf(rig.state, rig.now).model.unloadProblem ?? null).toBe(problem);
});

test.each(['wanted', 'held'])('a request keeps polling the broker during a slow unload command (%s)', (state) => {
  const { rig, ask, finish, poll, count, effects } = relaying({ gpu: 1 }, {}, { canUnload: true });
  finish(ask('a'));
  poll('wanted');
  const before = count('takeHold');
  ask('b', state);
  poll(state, 10_000);
  expect([count('takeHold') - before, effects('takeHold').at(-1).request.waiters]).toEqual([41, [2]]);
  expect([count('unloadModel'), count('releaseHold'), count('callModel')]).toEqual([1, 0, 1]);
  rig.input({ kind: 'modelUnloaded', problem: null });
  poll('held');
  expect(count('callModel')).toBe(2);
});

test('the unload command runs after the drain limit has ended a request', () => {
  const { rig, ask, respond, count } = relaying({ gpu: 1 }, {}, { canUnload: true });
  respond(ask('a'), 'data: {}');
  rig.input({ kind: 'stopRequested', reason: 'shutdown' }).advance(122_000);
  expect([count('unloadModel'), rig.of('bye')]).toEqual([1, []]);
  expect(rig.input({ kind: 'modelUnloaded', problem: null }).of('bye')).toHaveLength(1);
});

test.each([
  ['/v1/embeddings', 'application/json', '{"data":[{"embedding":[1]}', ['a server_unreachable']],
  ['/v1/embeddings', 'application/json', '{"data":[{"embedding":[1]}]}', []],
  ['/v1/chat/completions', null, '{"choices":[{"message":', ['a server_unreachable']],
])('an answer to %s of type %s with the text %s has the errors %j', (path, contentType, text, expected) => {
  const { rig, answerHold, errors } = relaying();
  const payload = { requestId: 'a', method: 'POST', path, body: '{}', stream: false, timeoutSec: 0 };
  rig.gateway({ type: 'llm.request', payload });
  answerHold('held')
    .input({ kind: 'callAnswered', call: 1, status: 200, contentType, bytes: null })
    .input({ kind: 'callContinued', call: 1, text })
    .input({ kind: 'callEnded', call: 1 });
  expect([errors(), rig.of('llm.response.end').length]).toEqual([expected, 1 - expected.length]);
});

test('an unused model is unloaded after five minutes, and before the bridge ends', () => {
  const { rig, ask, finish, poll, count } = relaying({ gpu: 1 }, {}, { canUnload: true });
  finish(ask('a'));
  poll('held', 299_000);
  expect(count('unloadModel')).toBe(0);
  poll('held', 1_000);
  rig.input({ kind: 'modelUnloaded', problem: null });
  expect([count('unloadModel'), count('releaseHold')]).toEqual([1, 1]);
  finish(ask('b'));
  rig.input({ kind: 'stopRequested', reason: 'shutdown' });
  expect([count('unloadModel'), rig.of('bye')]).toEqual([2, []]);
  expect(rig.input({ kind: 'modelUnloaded', problem: null }).of('bye')).toHaveLength(1);
});

test('an incomplete answer ends with an error after its text, and counts as failed', () => {
  const { rig, ask, respond, errors, textOf } = relaying();
  const text = 'data: {"choices":[{"index":0,"delta":{"content":"a"},"finish_reason":null}]}\n\n';
  const call = ask('a');
  respond(call, text).input({ kind: 'callEnded', call });
  expect([textOf('a'), errors(), rig.of('llm.response.end')]).toEqual([text, ['a server_unreachable'], []]);
  expect(statusOf(rig.state, rig.now).model).toMatchObject({ served: 0, failed: 1 });
});

test('a new list renews the connection only after a minute without requests, and the kind of server stays', () => {
  const { rig, ask, finish, count } = relaying();
  const call = ask('a');
  rig.input({ kind: 'modelsListed', serverKind: 'ollama', models: ['a'] }).advance(100_000);
  rig.input({ kind: 'modelsListed', serverKind: 'openai-compatible', models: ['hf.co/a/b'] });
  finish(call).advance(59_000);
  expect(count('dial')).toBe(1);
  rig.advance(1_000);
  expect([count('dial'), rig.of('bye')]).toEqual([2, []]);
  finish(ask('during the dial')).advance(60_000);
  expect([count('destroyLink'), count('dial'), rig.of('llm.response.end').length]).toEqual([1, 3, 2]);
  const { localLlm } = JSON.parse(rig.mark().welcome().did('send')[0].text).payload.capabilities;
  expect(localLlm).toMatchObject({ serverKind: 'ollama', models: ['hf.co/a/b'] });
});

function renewing() {
  const relay = relaying();
  const { rig } = relay;
  const upgrade = () => rig.input({ kind: 'linkUpgraded', generation: rig.state.dials, skewMs: 0 });
  rig.input({ kind: 'runtimesChanged', runtimes: [media('8.0')] });
  return { ...relay, upgrade, hellos: () => rig.of('hello').length };
}

test('the old connection serves during a renewal, and hello follows when the gateway has read an answer', () => {
  const { rig, ask, finish, pong, count, errors, upgrade, hellos } = renewing();
  rig.advance(3_000);
  expect(count('dial')).toBe(2);
  finish(ask('a')).advance(100);
  upgrade().advance(50);
  finish(ask('b'));
  expect([hellos(), rig.of('llm.response.end').length]).toEqual([1, 2]);
  pong();
  expect([hellos(), errors(), rig.of('bye')]).toEqual([2, [], []]);
});

test('a new connection is dropped while a request runs, and requests are refused only after five minutes', () => {
  const { rig, ask, finish, pong, count, errors, upgrade, hellos } = renewing();
  const long = ask('long', 'held', 900);
  rig.advance(33_000);
  upgrade().advance(7_000);
  expect([count('dial'), count('destroyLink'), hellos()]).toEqual([2, 1, 1]);
  const goOn = (ms) => {
    for (let at = 0; at < ms; at += 8_000) {
      rig.advance(1_000);
      upgrade().advance(7_000);
    }
  };
  goOn(256_000);
  finish(ask('a'));
  goOn(8_000);
  ask('b');
  rig.advance(1_000);
  upgrade();
  finish(long);
  pong();
  expect([errors(), hellos()]).toEqual([['b busy'], 2]);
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
