/** What the link asks of the broker and reports to its upstream, with a client whose replies the test chooses. */
import { createHash } from 'node:crypto';
import { setImmediate as settled } from 'node:timers/promises';
import { BrokerClient, BrokerError, submissionJobId } from '@reelhost/sdk';
import { afterEach, expect, test, vi } from 'vitest';
import { BrokerLink } from './broker-link.js';

const ref = { jobId: 'j', epoch: 2, localId: 's', opId: 'o' };
const OPEN = { kind: 'openSession', ref, task: 't' };
const ENQUEUE = { kind: 'enqueueOp', ref, task: 't', argsText: '{}', secrets: {}, timeoutMs: 5 };
const DONE = { state: 'completed', resultJson: '1.0' };
const RESULT = { ok: true, resultText: '1.0' };

const handleOf = (outcome, more = {}) => ({ job: { completedAt: null }, outcome, progress: () => [], ...more });
const refusal = (code, details) => () => Promise.reject(new BrokerError(code, code, details));
function deferred() {
  const later = {};
  later.promise = new Promise((resolve, reject) => Object.assign(later, { resolve, reject }));
  return later;
}

let link: BrokerLink;
afterEach(() => link.stop());

/** `perform` returns the events since its last call. */
async function connected(replies = {}) {
  const client = {
    isConnected: true,
    close: async () => undefined,
    watchRegistry: () => [new Promise(() => undefined)],
    inspect: async () => ({ data: [] }),
    closeSession: vi.fn(async () => ({ stopped: true })),
    cancel: vi.fn(async () => undefined),
    enqueue: vi.fn(async () => handleOf(DONE)),
    ...replies,
  };
  vi.spyOn(BrokerClient, 'connect').mockResolvedValue(client);
  const events = [];
  const emit = (event) => events.push(event);
  link = new BrokerLink({ owner: 'us', earlierOwner: 'old', emit, log() {}, ownsSession: (id) => id === 'held' });
  link.start();
  const perform = async (...effects) => {
    for (const effect of effects) link.perform(effect);
    await settled();
    return events.splice(0);
  };
  expect(await perform()).toEqual([{ kind: 'brokerConnected' }]);
  return { client, perform };
}

test('a new connection closes our abandoned sessions on every page, and no others', async () => {
  const session = (session_id, owner) => ({ session_id, labels: { owner } });
  const first = { data: [session('held', 'us'), session('left', 'us'), session('theirs', 'them')], nextCursor: 'c' };
  const second = { data: [session('older', 'old'), { session_id: 'local' }] };
  const { client } = await connected({ inspect: async (_, { cursor }) => (cursor ? second : first) });
  expect(client.closeSession.mock.calls.map(([id]) => id)).toEqual(['left', 'older']);
});

test.each([
  ['of another bridge', async () => ({ data: { labels: { owner: 'them' } } }), 0, true],
  ['whose programs still run', async () => ({ data: { labels: { owner: 'us' } } }), 1, false],
  ['that is unknown', refusal('session_not_found'), 0, true],
  ['at a silent broker', refusal('request_timeout'), 0, false],
])('closing a session %s reports whether it is gone, and closes only our own', async (_, inspect, closes, gone) => {
  const { client, perform } = await connected({ closeSession: vi.fn(async () => ({ stopped: false })) });
  client.inspect = inspect;
  expect(await perform({ kind: 'closeSession', localId: 's', graceMs: 0 })).toMatchObject([{ gone }]);
  expect(client.closeSession).toHaveBeenCalledTimes(closes);
});

test.each([{ jobId: 'other' }, { epoch: '1' }])('the session of the assignment %j is not reused', async (other) => {
  const { perform } = await connected({ openSession: async ({ labels }) => ({ labels: { ...labels, ...other } }) });
  expect(await perform(OPEN)).toMatchObject([{ kind: 'sessionRefused', why: 'used' }]);
});

test('in a session of release d1403b0, an op keeps the id that it had there', async () => {
  const openSession = async ({ labels }) => (labels.owner === 'old' ? { labels } : refusal('session_conflict')());
  const { client, perform } = await connected({ openSession });
  expect(await perform(OPEN)).toMatchObject([{ kind: 'sessionOpened' }]);
  await perform(ENQUEUE, { kind: 'cancelOp', ref });
  const submissionId = `op:${createHash('sha256').update('s|o').digest('hex')}`;
  expect(client.enqueue.mock.calls).toMatchObject([[{ submissionId, sessionId: 's' }]]);
  expect(client.cancel.mock.calls).toEqual([[submissionJobId(submissionId)]]);
});

test('a repeated op is one job with one report, and a cancelled one has none', async () => {
  const { client, perform } = await connected({ enqueue: vi.fn(async () => handleOf(DONE, { conflict: true })) });
  expect(await perform(ENQUEUE, ENQUEUE)).toEqual([{ kind: 'opSettled', ref, outcome: RESULT, conflict: true }]);
  const [first, second] = client.enqueue.mock.calls.map(([{ submissionId }]) => submissionId);
  expect([first, second]).toEqual([expect.any(String), first]);
  expect(await perform(ENQUEUE, { kind: 'cancelOp', ref })).toEqual([]);
});

test.each(['unknown_outcome', 'connection_closed', 'request_timeout', 'shutting_down'])(
  'after %s the job may still run, so it has not failed',
  async (code) => {
    const { client, perform } = await connected({ enqueue: refusal(code) });
    const follow = { kind: 'followTask', id: 'i', request: { argsText: '{}', secrets: {} } };
    expect(await perform(ENQUEUE, follow)).toEqual([]);
    client.enqueue = async () => handleOf(refusal(code)());
    expect(await perform(ENQUEUE, follow)).toEqual([]);
    client.isConnected = false;
  },
);

test("an op's failure has no signed URL, and is retryable only if it says so", async () => {
  const error = { type: 'download_failed', message: 'GET https://store/a?sig=SECRET' };
  const { perform } = await connected({ enqueue: async () => handleOf({ state: 'discarded', error }) });
  const outcome = { ok: false, code: 'download_failed', message: 'GET https://store/a?[redacted]', retryable: false };
  expect(await perform(ENQUEUE)).toMatchObject([{ outcome }]);
});

test.each([
  ['a result', async () => DONE, RESULT],
  ['a failure', refusal('job_failed', { jobError: { type: 'boom', message: 'm' } }), { ok: false, code: 'boom' }],
  ['an expired job', refusal('job_expired'), { ok: false, code: 'job_expired', retryable: false }],
  ['an unknown job', refusal('not_found'), null],
])('recalling %s waits for an enqueue that is on its way, and starts nothing', async (_, result, outcome) => {
  const reply = deferred();
  const { client, perform } = await connected({ result, enqueue: vi.fn(() => reply.promise) });
  expect(await perform(ENQUEUE, { kind: 'recallOp', ref })).toEqual([]);
  reply.resolve(handleOf(deferred().promise));
  expect(await perform()).toMatchObject([{ kind: 'opRecalled', outcome }]);
  expect(client.enqueue).toHaveBeenCalledOnce();
});

test('a cancelled task is reported once, with its own outcome, and only when it has stopped', async () => {
  const [stop, end] = [deferred(), deferred()];
  const handle = async () => handleOf(end.promise);
  const { perform } = await connected({ attach: handle, cancel: () => stop.promise });
  await perform({ kind: 'followTask', id: 'i', request: null }, { kind: 'cancelTask', id: 'i' });
  end.resolve(DONE);
  expect(await perform()).toEqual([]);
  stop.resolve();
  expect(await perform()).toEqual([{ kind: 'taskSettled', id: 'i', outcome: RESULT }]);
});

test('a wedged broker that turns out to be full is reported again, once', async () => {
  const { client, perform } = await connected();
  const probe = async () => (await perform({ kind: 'probeBroker' })).filter(({ kind }) => kind === 'brokerWedged');
  client.inspect = refusal('request_timeout');
  expect(await probe()).toMatchObject([{ isFull: false }]);
  client.inspect = async () => ({ data: { journal: { degraded: 'disk_full' } } });
  expect(await probe()).toMatchObject([{ isFull: true }]);
  expect(await probe()).toEqual([]);
});
