import { EXECUTOR_FAULT_TASK } from '@reelhost/daemon/host/executor-fault';
import { readPolicy } from '@reelhost/protocol';
import { SUPERVISOR_RUNTIME_ID } from '@reelhost/protocol/internal';
import { describe, expect, it } from 'vitest';
import { SharedHost } from '../../tests/shared-host.js';

const IDLE_MS = 60_000;
const IDLE = { idle_stop_ms: IDLE_MS };
const LONG = { timeout_ms: 600_000 };

class Host extends SharedHost {
  constructor(settings = {}) {
    super(settings, { resources: { gpu: 1 }, executors: { t: IDLE } });
  }

  /** The entries of `t` in the registry. */
  get listed() {
    return this.ask('inspect', { what: 'runtimes' }).data.filter(({ name }) => name === 't');
  }

  get phases() {
    return this.listed.map(({ standby }) => standby ?? 'running').join();
  }

  stopped() {
    const executor = this.executor('t', {}, { attributes: { version: 7 } });
    this.pass(IDLE_MS);
    this.disconnect(executor);
    return this;
  }
}

describe('an idle executor', () => {
  it('stays listed with its tasks, and a job that arrives during its stop runs once on its successor', () => {
    const h = new Host();
    const supervisor = h.client({ runtime_id: SUPERVISOR_RUNTIME_ID });
    h.request(supervisor, 'watch_registry');
    const first = h.executor('t', {}, { attributes: { version: 7 } });
    h.pass(IDLE_MS - 1);
    expect(h.phases).toBe('running');
    h.pass(1);
    expect(h.listed).toMatchObject([{ standby: 'stopping', pid: null, tasks: { t: { attributes: { version: 7 } } } }]);
    const job = h.submit('t');
    h.request(first, 'register_tasks', { tasks: ['t'] });
    expect([h.started(), h.phases]).toEqual([[], 'stopping']);
    h.disconnect(first);
    h.pass(250);
    expect(h.sent.get(supervisor).at(-1).runtimes).toMatchObject([{ standby: 'starting' }]);
    expect(h.job(job).waiting).toEqual({ reason: 'slot', message: 'executor t to start' });
    h.executor('t');
    expect([h.started(), h.phases, h.job(job).attempt]).toEqual([[job], 'running', 1]);
  });

  it('is still stopped and replaced by a supervisor that was suspended for long', () => {
    const h = new Host();
    const first = h.executor('t');
    h.pass(IDLE_MS);
    const job = h.submit('t');
    h.pass(100_000);
    expect(h.phases).toBe('stopping');
    h.disconnect(first);
    expect(h.phases).toBe('starting');
    h.executor('t');
    expect(h.started()).toEqual([job]);
  });

  it('counts its idle time from the end of its last job', () => {
    const h = new Host();
    h.executor('t');
    const job = h.submit('t', LONG);
    h.started();
    h.pass(2.5 * IDLE_MS);
    h.finish(job);
    h.pass(IDLE_MS - 1);
    expect(h.phases).toBe('running');
    h.pass(1);
    expect(h.phases).toBe('stopping');
  });

  it.each([
    ['an open session', (h) => h.ask('open_session', { session_id: 's', task: 't' })],
    ['a subscriber of the registry', (h) => h.ask('watch_registry')],
    ['a fault', (h, executor) => h.request(executor, 'register_tasks', { tasks: [EXECUTOR_FAULT_TASK] })],
    [
      'a missing container engine',
      (h, executor) =>
        h.request(executor, 'register_tasks', {
          tasks: ['t'],
          declarations: { t: { attributes: { containerReason: 'none' } } },
        }),
    ],
    ['a policy without the limit', (h) => h.reload({ executors: { t: {} } })],
  ])('keeps running for %s', (_, arrange) => {
    const h = new Host();
    arrange(h, h.executor('t'));
    h.pass(3 * IDLE_MS);
    expect(h.phases).toBe('running');
  });

  it('is still stopped if the policy changes at that moment, and is then no longer on standby', () => {
    const h = new Host();
    const executor = h.executor('t');
    h.pass(IDLE_MS);
    h.reload({ executors: { t: {} } });
    expect(h.phases).toBe('stopping');
    h.disconnect(executor);
    expect(h.phases).toBe('');
  });
});

describe('an executor on standby', () => {
  it('is started only when a job could run', () => {
    const h = new Host().stopped();
    h.executor('other');
    const holder = h.submit('other', { uses: ['gpu'], ...LONG });
    const waiter = h.submit('t', { uses: ['gpu'] });
    h.submit('t', { delay_ms: 10 * IDLE_MS });
    expect([h.started(), h.phases, h.job(waiter).waiting.reason]).toEqual([[holder], 'stopped', 'resource']);
    h.finish(holder);
    expect(h.phases).toBe('starting');
  });

  it.each([
    ['a resource', { uses: ['gpu'] }, { uses: ['gpu'] }],
    ['a place in a queue', { queue: 'one' }, { queue: 'one' }],
    ['the host', {}, { exclusive: true }],
  ])('does not let a later job take %s first', (_, early, late) => {
    const h = new Host({ queues: { one: 1 } }).stopped();
    h.executor('other');
    const [first, second] = [h.submit('t', early), h.submit('other', late)];
    expect(h.started()).toEqual([]);
    h.executor('t');
    expect([h.started(), h.finish(first)]).toEqual([[first], [second]]);
  });

  it.each([
    ['fails', (h) => h.ask('executor_exited', { name: 't', reason: 'exited with code 78' })],
    ['hangs', (h) => h.pass(30_000)],
  ])('unblocks later jobs when its start %s, and costs its job no attempt', (_, fail) => {
    const h = new Host().stopped();
    h.executor('other');
    const [first, second] = [h.submit('t', { uses: ['gpu'] }), h.submit('other', { uses: ['gpu'] })];
    fail(h);
    expect([h.started(), h.phases]).toEqual([[second], '']);
    expect(h.job(first)).toMatchObject({ attempt: 0, waiting: { reason: 'executor' } });
  });

  it('keeps resources for as many jobs as it has slots', () => {
    const h = new Host();
    h.reload({ resources: { gpu: 3 }, executors: { t: { ...IDLE, max_concurrency: 2 } } });
    h.stopped().executor('other');
    const [a, b, c, other] = ['t', 't', 't', 'other', 'other'].map((task) => h.submit(task, { uses: ['gpu'] }));
    expect(h.started()).toEqual([other]);
    h.executor('t');
    expect([h.started(), h.finish(a)]).toEqual([[a, b], [c]]);
  });

  it('is shown to no subscriber but the supervisor before it has declared its attributes', () => {
    const h = new Host();
    h.policy = { executors: { t: { ...IDLE, standby_tasks: ['t'] } } };
    h.crash();
    const subscribers = [h.client({ runtime_id: SUPERVISOR_RUNTIME_ID }), h.client()];
    const latest = () => subscribers.map((each) => h.sent.get(each).at(-1).runtimes);
    for (const each of subscribers) h.request(each, 'watch_registry');
    h.pass(250);
    expect(latest()).toMatchObject([[{ standby: 'starting' }], []]);
    h.executor('t', {}, { attributes: { version: 7 } });
    h.pass(250);
    expect(latest()[1]).toMatchObject([{ tasks: { t: { attributes: { version: 7 } } } }]);
  });

  it('can be declared in the policy, and is started for a job in the journal', () => {
    const h = new Host();
    h.policy = { executors: { t: { ...IDLE, standby_tasks: ['t'] } } };
    h.crash();
    expect(h.phases).toBe('stopped');
    h.submit('t');
    h.crash();
    expect(h.phases).toBe('starting');
  });

  it('is started for a new subscriber of the registry', () => {
    expect(new Host().stopped().ask('watch_registry').runtimes).toMatchObject([{ standby: 'starting' }]);
  });

  it.each([{}, { t: {} }, { t: { ...IDLE, draining: true } }])('is forgotten under the policy %j', (executors) => {
    const h = new Host().stopped();
    h.reload({ executors });
    expect(h.phases).toBe('');
  });

  it.each([{ idle_stop_ms: 0 }, { standby_tasks: 't' }, { standby_tasks: [''] }])('refuses the rule %j', (rule) => {
    expect(readPolicy({ executors: { t: rule } })).toContain(`executors.t: ${Object.keys(rule)[0]} must be`);
  });
});

describe('an executor that may go on standby while it is watched', () => {
  const WATCHED = { ...IDLE, standby_when_watched: true };
  const watched = () => {
    const h = new Host();
    h.reload({ executors: { t: WATCHED } });
    return h;
  };

  it('stops beside a subscriber and a client of its own name, and no new subscriber starts it', () => {
    const h = watched();
    h.request(h.client({ runtime_id: 't' }), 'watch_registry');
    const { runtimes } = h.stopped().ask('watch_registry');
    expect(runtimes).toMatchObject([{ standby: 'stopped', tasks: { t: { attributes: { version: 7 } } } }]);
  });

  it('is started for a subscriber if it has never run', () => {
    const h = new Host();
    h.policy = { executors: { t: { ...WATCHED, standby_tasks: ['t'] } } };
    h.crash();
    h.ask('watch_registry');
    expect(h.phases).toBe('starting');
  });

  it.each([
    ['starting', 't', watched],
    ['stopped', 'other', watched],
    ['stopped', 't', () => new Host()],
  ])('is %s after a session of %s has opened', (phase, task, host) => {
    const h = host().stopped();
    h.ask('open_session', { session_id: 's', task });
    expect(h.phases).toBe(phase);
  });
});

describe('a job that waits only for the start of its executor', () => {
  const pause = (h) => {
    h.paused = true;
    h.reload({});
  };
  const drain = (h) => h.reload({ draining: true, executors: { t: { ...IDLE, draining: true } } });
  const held = (h) => h.ask('inspect', { what: 'stats' }).data.held_slots;

  it.each([
    ['a pause', pause],
    ['a drain', drain],
  ])('starts despite %s, and a later job of a higher priority does not', (_, close) => {
    const h = new Host().stopped();
    const job = h.submit('t');
    close(h);
    h.submit('t', { priority: 5 });
    expect(h.phases).toBe('starting');
    expect(held(h)).toEqual([{ job_id: job, task: 't', executor: 't', repeatable: true, reason: 'starting' }]);
    h.executor('t');
    expect([h.started(), held(h), h.finish(job)]).toEqual([[job], [], []]);
  });

  it.each([
    ['the start fails', (h) => h.ask('executor_exited', { name: 't', reason: 'exited with code 78' })],
    ['the start hangs', (h) => h.pass(30_000)],
    ['it is cancelled', (h, job) => h.ask('cancel', { job_id: job })],
  ])('no longer counts as started when %s', (_, end) => {
    const h = new Host().stopped();
    const job = h.submit('t');
    pause(h);
    end(h, job);
    expect(held(h)).toEqual([]);
    h.executor('t');
    expect(h.started()).toEqual([]);
  });
});
