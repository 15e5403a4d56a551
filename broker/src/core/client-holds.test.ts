import { expect, it } from 'vitest';
import { SharedHost } from '../../tests/shared-host.js';

const GPU = { uses: ['gpu'], timeout_ms: 600_000 };

function host(policy = { resources: { gpu: 1 } }) {
  const h = new SharedHost({}, policy);
  h.executor('t');
  h.alive.add(7);
  let client = h.client();
  const fields = { hold_id: 'h1', name: 'model relay', uses: ['gpu'], timeout_ms: 60_000, pid: 7 };
  return {
    h,
    ask: (more = {}) => h.request(client, 'hold', { ...fields, ...more }),
    hold: (more = {}) => h.request(client, 'hold', { ...fields, ...more }).state,
    release: () => h.request(client, 'release', { hold_id: 'h1' }),
    leave: () => h.disconnect(client),
    reconnect: () => {
      client = h.client();
    },
  };
}

it('a hold and a job take turns, and the hold learns that a job waits', () => {
  const { h, ask, hold, release } = host();
  expect([hold(), hold()]).toEqual(['held', 'held']);
  const job = h.submit('t', GPU);
  expect(h.job(job).waiting).toMatchObject({ message: 'resource gpu, held by the model relay', jobs: [] });
  expect([hold(), h.started()]).toEqual(['wanted', []]);
  release();
  expect(h.started()).toEqual([job]);
  expect(ask()).toMatchObject({ state: 'refused', message: 'a job needs resource gpu' });
  h.finish(job);
  expect(hold()).toBe('held');
  expect(h.ask('inspect', { what: 'jobs' }).data).toHaveLength(1);
});

it('a job of the same turn goes first', () => {
  const { h, hold } = host();
  h.send(h.producer, 'enqueue', { task: 't', args: {}, options: GPU });
  expect(hold()).toBe('refused');
});

it('a hold without resources and an exclusive job exclude each other', () => {
  const { h, hold, release } = host();
  expect(hold({ uses: [] })).toBe('held');
  const job = h.submit('t', { exclusive: true });
  expect(h.job(job).waiting.message).toBe('the host, held by the model relay');
  expect([hold({ uses: [] }), h.started()]).toEqual(['wanted', []]);
  release();
  expect([h.started(), hold({ uses: [] })]).toEqual([[job], 'refused']);
});

it('a hold takes the units that it names, or else all', () => {
  const { h, hold, release } = host({ units: { gpu: ['0', '1'] } });
  expect(hold()).toBe('held');
  const first = h.submit('t', GPU);
  expect(h.started()).toEqual([]);
  release();
  expect([h.started(), h.job(first).units]).toEqual([[first], { gpu: ['0'] }]);
  const on = (unit) => hold({ units: { gpu: [unit] } });
  expect([hold(), on('0'), on('2'), on('1')]).toEqual(['refused', 'refused', 'refused', 'held']);
  h.finish(first);
  release();
  expect(on('0')).toBe('held');
  const second = h.submit('t', GPU);
  expect([h.started(), h.job(second).units, on('0')]).toEqual([[second], { gpu: ['1'] }, 'held']);
});

it.each(['restart', 'crash'])('after a %s the broker counts a hold, also one that wrote no row', (end) => {
  const { h, hold, release, reconnect } = host();
  hold();
  release();
  hold();
  const job = h.submit('t', GPU);
  h[end]();
  h.executor('t');
  h.pass(50_000);
  reconnect();
  expect([hold(), h.started()]).toEqual(['wanted', []]);
  h.pass(50_000);
  expect(h.started()).toEqual([]);
  release();
  expect(h.started()).toEqual([job]);
});

it('a hold outlasts its connection, but not its process', () => {
  const { h, hold, leave } = host();
  hold();
  const job = h.submit('t', GPU);
  leave();
  h.pass(30_000);
  expect(h.started()).toEqual([]);
  h.alive.delete(7);
  h.pass(200);
  expect(h.started()).toEqual([job]);
  expect(h.journal.load().holds).toEqual([]);
});

it('the end of an older connection leaves the hold of a newer one alone', () => {
  const { h, hold } = host();
  const older = h.client();
  h.request(older, 'hold', { hold_id: 'h1', name: 'model relay', ...GPU });
  hold();
  h.disconnect(older);
  expect(h.journal.load().holds).toHaveLength(1);
});

it('a frozen client loses its hold at the timeout, and an idle one that leaves its row', () => {
  const { h, hold, leave } = host();
  hold();
  const job = h.submit('t', GPU);
  h.pass(60_000);
  expect([h.started(), hold()]).toEqual([[job], 'refused']);
  leave();
  expect(h.journal.load().holds).toEqual([]);
});

it('an unknown resource and a second id are refused', () => {
  const { ask, hold } = host();
  expect(ask({ uses: ['tpu'] }).message).toBe('there is no resource tpu; this host has gpu');
  hold();
  expect(ask({ hold_id: 'h2' }).error.code).toBe('invalid_request');
});

it.each([
  ['a resource', GPU, {}],
  ['the host', { exclusive: true }, { uses: [] }],
])('a client that waits for %s gets it after the earlier jobs and before later ones', (_what, options, wish) => {
  const { h, hold, release } = host();
  const wait = () => hold({ ...wish, waits: true });
  const [running, earlier] = [h.submit('t', options), h.submit('t', options)];
  expect([h.started(), wait()]).toEqual([[running], 'refused']);
  const later = h.submit('t', options);
  expect([h.finish(running), wait()]).toEqual([[earlier], 'refused']);
  expect([h.finish(earlier), wait(), wait()]).toEqual([[], 'held', 'wanted']);
  release();
  expect(h.started()).toEqual([later]);
});

it('a client that always waits starves no job of low priority', () => {
  const { h, hold, release } = host();
  hold({ waits: true });
  const job = h.submit('t', { ...GPU, priority: -5 });
  expect(hold({ waits: true })).toBe('wanted');
  release();
  expect(h.started()).toEqual([job]);
});

it.each([
  ['says so', ({ hold }) => hold()],
  ['asks no more', ({ h }) => h.pass(5_000)],
])('a waiting client gives up its place when it %s', (_how, giveUp) => {
  const rig = host();
  const { h, hold } = rig;
  const running = h.submit('t', GPU);
  hold({ waits: true });
  const later = h.submit('t', GPU);
  expect([h.started(), h.finish(running)]).toEqual([[running], []]);
  giveUp(rig);
  expect(h.started()).toEqual([later]);
});

it('a client that waits behind a job of low priority is not starved with it', () => {
  const { h, hold } = host();
  const wait = () => hold({ waits: true });
  const running = h.submit('t', GPU);
  h.submit('t', { ...GPU, priority: -5 });
  expect([h.started(), wait()]).toEqual([[running], 'refused']);
  h.submit('t', GPU);
  expect([wait(), h.finish(running), wait()]).toEqual(['refused', [], 'held']);
});

it('nor is it starved with an exclusive job that later jobs pass', () => {
  const { h, hold, release } = host();
  const wait = () => hold({ waits: true });
  const running = h.submit('t');
  const exclusive = h.submit('t', { exclusive: true, priority: -5 });
  expect([h.started(), wait(), wait()]).toEqual([[running], 'refused', 'refused']);
  const later = h.submit('t');
  expect([h.started(), wait(), wait()]).toEqual([[later], 'held', 'wanted']);
  const last = h.submit('t');
  expect([h.started(), wait()]).toEqual([[last], 'wanted']);
  for (const job of [running, later, last]) h.finish(job);
  release();
  expect(h.started()).toEqual([exclusive]);
});
