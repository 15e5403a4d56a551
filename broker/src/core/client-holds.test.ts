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

it('a job that is enqueued in the same commit batch goes before a hold', () => {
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

it("a frozen client loses its hold at the timeout, and an idle client's row is removed when it leaves", () => {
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
])('a waiting client gives up its position when it %s', (_how, giveUp) => {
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

it('a waiting client is not starved behind an exclusive job that later jobs pass', () => {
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

it('each waiter has its own position in the queue, which it keeps while the hold is granted', () => {
  const { h, hold, release } = host();
  expect(hold({ waiters: [1] })).toBe('held');
  const job = h.submit('t', GPU);
  expect([hold({ waiters: [1, 2] }), hold({ waiters: [1, 2] }), hold({ waiters: [2] })]).toEqual([
    'held',
    'held',
    'wanted',
  ]);
  const later = h.submit('t', GPU);
  release();
  expect([h.started(), h.finish(job), hold({ waiters: [2] })]).toEqual([[job], [], 'held']);
  hold({ waiters: [] });
  release();
  expect(h.started()).toEqual([later]);
});

it('a job waits only for earlier waiters, and says so', () => {
  const { h, hold } = host({ units: { gpu: ['0', '1'] } });
  const running = h.submit('t', GPU);
  expect([h.started(), hold({ waiters: [1] })]).toEqual([[running], 'refused']);
  const job = h.submit('t', GPU);
  expect([hold({ waiters: [1, 2] }), h.started()]).toEqual(['refused', []]);
  const message = 'resource gpu, behind an earlier request of the model relay';
  expect(h.job(job).waiting).toMatchObject({ reason: 'resource', message, jobs: [] });
  expect([hold({ waiters: [2] }), h.started()]).toEqual(['refused', [job]]);
  const last = h.submit('t', GPU);
  expect(h.job(last).waiting.message).toBe(
    `resource gpu, held by jobs ${running}, ${job}, behind an earlier request of the model relay`,
  );
});

it('a waiter takes nothing beyond the hold that its client has', () => {
  const { h, hold } = host({ resources: { gpu: 2 } });
  expect(hold({ waiters: [1] })).toBe('held');
  const job = h.submit('t', GPU);
  expect(h.started()).toEqual([job]);
});

it('a waiter keeps its own unit from later jobs, and no other', () => {
  const { h, hold } = host({ units: { gpu: ['0', '1'] } });
  const wait = () => hold({ units: { gpu: ['0'] }, waiters: [1] });
  const running = h.submit('t', GPU);
  expect([h.started(), wait()]).toEqual([[running], 'refused']);
  const beside = h.submit('t', GPU);
  expect([h.started(), h.finish(running), h.finish(beside)]).toEqual([[beside], [], []]);
  const [next] = [h.submit('t', GPU), h.submit('t', GPU)];
  expect([h.started(), h.job(next).units, wait()]).toEqual([[next], { gpu: ['1'] }, 'held']);
});

it.each([[[0]], [[1, 1]], [['1']], [1], [Array.from({ length: 1_025 }, (_, at) => at + 1)]])(
  'bad waiters are refused (%#)',
  (waiters) => expect(() => host().ask({ waiters })).toThrow('waiters must be'),
);

it.each([1, 2, 3, 4, 5, 6, 7, 8])(
  'jobs and waiters start in the order of arrival, and without delay (seed %i)',
  (seed) => {
    const { h, hold, release } = host();
    let state = seed;
    const below = (n) => {
      state = (Math.imul(state, 1_664_525) + 1_013_904_223) >>> 0;
      return Math.floor((state / 2 ** 32) * n);
    };
    const CONCURRENCY = 2;
    /** Job ids and the numbers of waiters that have not started. */
    const queue = [];
    let [job, requests] = [null, 0];
    const noteStarts = (started) => {
      for (const id of started) {
        expect([queue.shift(), job, requests]).toEqual([id, null, 0]);
        job = id;
      }
    };
    const runClient = () => {
      const waiters = queue.filter((entry) => typeof entry === 'number');
      const isHeld = hold({ waiters }) === 'held';
      noteStarts(h.started());
      if (isHeld && waiters.length > 0 && requests < CONCURRENCY) {
        expect([queue.shift(), job]).toEqual([waiters[0], null]);
        requests += 1;
        return runClient();
      }
      if (requests === 0) release();
      noteStarts(h.started());
    };
    for (let step = 1; step <= 150; step += 1) {
      const [action, at] = [below(8), below(queue.length)];
      if (action === 0) queue.push(h.submit('t', GPU));
      else if (action <= 2) queue.push(step);
      else if (action === 3 && typeof queue[at] === 'number') queue.splice(at, 1);
      else if (action <= 5) requests = Math.max(0, requests - 1);
      else if (job !== null) {
        const ended = job;
        job = null;
        noteStarts(h.finish(ended));
      }
      runClient();
      const hasRoom = typeof queue[0] === 'number' ? requests < CONCURRENCY : requests === 0;
      expect(queue.length > 0 && job === null && hasRoom).toBe(false);
    }
  },
);
