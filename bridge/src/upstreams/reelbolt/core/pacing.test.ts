/** Large messages on a slow line. The tests play the line: they choose when the gateway has read what was sent. */
import { expect, test } from 'vitest';
import { Rig } from './rig.test-kit.js';
import { openLink } from './step-context.js';

const LARGE = JSON.stringify({ content: 'x'.repeat(200_000) });
const MEGABYTE = JSON.stringify({ content: 'x'.repeat(1_000_000) });
const JOBS = ['a', 'b', 'c'];

function withSessions(): Rig {
  const rig = new Rig({ slots: JOBS.length }).connected();
  for (const jobId of JOBS) rig.held({ jobId });
  return rig.mark();
}

/** The gateway asks for an op of this job, and the broker has its result at once. */
function read(rig: Rig, jobId: string, resultText = LARGE, opId = 'op-1', args = {}): Rig {
  rig.op(opId, 'read', { jobId, sessionId: jobId, args }).sessionOpened(jobId, 1, jobId);
  const ref = { jobId, epoch: 1, localId: jobId, opId };
  return rig.input({ kind: 'opSettled', ref, outcome: { ok: true, resultText }, conflict: false });
}

/** Everything that was sent so far reaches the gateway. */
function arrive(rig: Rig): Rig {
  const mark = rig.did('ping').at(-1)?.mark ?? 0;
  rig.input({ kind: 'pongReceived', generation: rig.generation, mark });
  for (const _ of openLink(rig.state)?.asks ?? []) rig.answer();
  return rig;
}

function resume(rig: Rig): Rig {
  return rig
    .advance(rig.redialIn)
    .welcome(JOBS.map((jobId) => ({ jobId, leaseEpoch: 1 })))
    .answer();
}

function answered(rig: Rig): string[] {
  return rig.of('op.response').map(({ jobId }) => jobId);
}

test.each([3_000, 14_000])('answers of 36 s each are sent in turn, also %d ms after a heartbeat', (ageMs) => {
  const rig = withSessions().advance(ageMs);
  for (const jobId of JOBS) read(rig, jobId, MEGABYTE);
  if (rig.types.includes('heartbeat')) rig.answer();
  for (const count of [1, 2, 3]) {
    expect(answered(rig.advance(36_000))).toEqual(JOBS.slice(0, count));
    arrive(rig);
  }
  expect([rig.generation, rig.state.jobs.size]).toEqual([1, 3]);
});

test('a connection that dies during an answer of 100 kB leaves time for a second dial', () => {
  const rig = read(withSessions(), 'a', JSON.stringify({ content: 'x'.repeat(100_000) }));
  expect([rig.advance(30_000).generation, rig.advance(2_000).generation]).toEqual([1, 2]);
  resume(rig.advance(5_000));
  expect([rig.generation, rig.state.jobs.size, rig.did('closeSession')]).toEqual([3, 3, []]);
});

test('an answer of 200 kB that needs 36 s is delivered at its second try', () => {
  const rig = resume(read(withSessions(), 'a').advance(33_000));
  arrive(read(rig, 'a').advance(36_000));
  expect([rig.generation, rig.state.jobs.size]).toEqual([2, 3]);
  expect(rig.of('op.response').map(({ payload }) => payload.ok)).toEqual([true, true]);
});

test('a small answer overtakes waiting ones, and a heartbeat reply is a receipt too', () => {
  const rig = read(read(read(withSessions(), 'a'), 'b'), 'c', '{}');
  expect(answered(rig.advance(15_000))).toEqual(['a', 'c']);
  expect(answered(rig.answer())).toEqual(['a', 'c', 'b']);
});

test.each([
  ['reelhost-gateway', 1, 0],
  ['another', 0, 1],
])('with the software %s, %d pings and %d heartbeats ask for a receipt', (software, pings, heartbeats) => {
  const rig = new Rig({ slots: 2 }).brokerUp().welcome([], { software });
  read(read(rig.held({ jobId: 'a' }).held({ jobId: 'b' }).mark(), 'a'), 'b');
  expect(rig.did('ping')).toHaveLength(pings);
  expect(rig.types.slice(rig.types.indexOf('op.response') + 1)).toEqual(Array(heartbeats).fill('heartbeat'));
  expect(answered(arrive(rig))).toEqual(['a', 'b']);
});

test.each([
  ['another', 40_000, 'abc'],
  ['another', 100, 'acb'],
  ['reelhost-gateway', 40_000, 'acb'],
])('with the software %s and a request c of %d bytes, the answers leave in the order %s', (software, bytes, order) => {
  const rig = new Rig({ slots: JOBS.length }).brokerUp().welcome([], { software });
  for (const jobId of JOBS) rig.held({ jobId });
  read(read(read(rig, 'a'), 'b'), 'c', '{}', 'op-1', { content: 'x'.repeat(bytes) });
  expect(answered(arrive(rig))).toEqual([...order]);
});

test('the answer to a large request that is cut off leaves before the failure of its job', () => {
  const rig = new Rig({ slots: JOBS.length }).brokerUp().welcome([], { software: 'another' });
  for (const jobId of JOBS) rig.held({ jobId });
  const args = { content: 'x'.repeat(40_000) };
  read(read(rig, 'a'), 'b').op('op-1', 'writeFile', { jobId: 'c', sessionId: 'c', args }).sessionOpened('c', 1, 'c');
  rig.mark().input({ kind: 'ownerCancelled', jobId: 'c', epoch: 1 }).sessionGone('c');
  expect(rig.types.filter((type) => type === 'op.response' || type === 'fail')).toEqual(['op.response', 'fail']);
  expect(rig.of('op.response').at(-1)).toMatchObject({ jobId: 'c', payload: { error: { code: 'op_expired' } } });
});

test('a waiting answer is sent after a second if a slow request delays the receipt of the last one', () => {
  const rig = withSessions().input({ kind: 'linkReceiving', generation: 1, isReceiving: true });
  read(read(read(rig, 'a'), 'b'), 'c', JSON.stringify({ content: 'x'.repeat(1_800_000) }));
  expect(answered(rig)).toEqual(['a']);
  expect(answered(rig.advance(1_000))).toEqual(['a', 'b']);
});

test('an answer that is too large for a slow connection fails after two tries, and no other does', () => {
  const rig = withSessions();
  for (const generation of [2, 3]) {
    read(read(rig, 'a', MEGABYTE), 'b')
      .advance(35_000)
      .gateway({ type: 'pause', payload: { paused: false } });
    expect(resume(rig.advance(6_000)).generation).toBe(generation);
  }
  read(read(rig, 'a', MEGABYTE), 'b');
  const message = expect.stringMatching(/has 1000\d{3} bytes, and the line .* is too slow/);
  expect(rig.of('op.response').slice(2)).toMatchObject([
    { jobId: 'a', payload: { error: { code: 'file_too_large', message, retryable: false } } },
    { jobId: 'b', payload: { ok: true } },
  ]);
  read(arrive(rig), 'a', LARGE, 'op-2');
  expect(rig.of('op.response').at(-1)).toMatchObject({ jobId: 'a', payload: { ok: true } });
});

test('connections that break early do not make an answer fail', () => {
  const rig = withSessions();
  for (let cuts = 0; cuts < 5; cuts += 1) resume(read(rig, 'a').advance(2_000).closed());
  expect(rig.of('op.response').map(({ payload }) => payload.ok)).toEqual(Array(5).fill(true));
});

test('a gateway that dies after a large answer is left as early as any other', () => {
  const rig = arrive(read(withSessions(), 'a'));
  expect(rig.advance(30_000).generation).toBe(2);
});

test("a cancel drops a job's waiting answer, but a fail is sent only after that answer", () => {
  const rig = withSessions();
  for (const jobId of JOBS) read(rig, jobId);
  rig
    .mark()
    .gateway({ type: 'cancel', jobId: 'b', payload: { reason: 'revoked', graceSec: 10 } })
    .sessionGone('b');
  rig.input({ kind: 'ownerCancelled', jobId: 'c', epoch: 1 }).sessionGone('c');
  rig.advance(15_000).answer().advance(3_000);
  expect(rig.types.filter((type) => type !== 'ready' && type !== 'heartbeat')).toEqual([
    'complete',
    'op.response',
    'fail',
  ]);
  expect(answered(rig)).toEqual(['a', 'c']);
});

test('a drain does not treat a session as idle while its answer is being sent', () => {
  const rig = read(read(withSessions(), 'a'), 'b').input({ kind: 'stopRequested', reason: 'SIGTERM' });
  expect(rig.advance(25_000).did('closeSession')).toEqual([]);
});

test('the new connection after a pause waits for a large answer', () => {
  const rig = read(withSessions(), 'a');
  for (const paused of [true, false]) rig.input({ kind: 'pauseChanged', paused }).advance(5_000);
  expect(rig.did('dial')).toEqual([]);
  expect(arrive(rig).did('dial')).toHaveLength(1);
});

test('a request that is still arriving keeps the connection, until the leases are nearly over', () => {
  const rig = withSessions().input({ kind: 'linkReceiving', generation: 1, isReceiving: true });
  expect(rig.advance(39_000).generation).toBe(1);
  expect([resume(rig.advance(2_000)).generation, rig.state.jobs.size]).toEqual([2, 3]);
});

test('a gateway that keeps sending requests and never reads is disconnected', () => {
  const rig = withSessions();
  const largest = JSON.stringify({ content: 'x'.repeat(4_000_000) });
  for (let count = 0; count < 13; count += 1) read(rig, 'a', largest, `op-${count}`);
  expect([answered(rig).length, rig.did('destroyLink').length]).toEqual([1, 1]);
});

test('an idle runner counts the silence from the start of a large offer', () => {
  const rig = new Rig().connected().advance(14_000).input({ kind: 'linkReceiving', generation: 1, isReceiving: true });
  expect([rig.advance(44_000).generation, rig.advance(2_000).generation]).toEqual([1, 2]);
});
