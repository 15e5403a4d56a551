import { describe, expect, it } from 'vitest';
import { SharedHost } from '../../../tests/shared-host.js';

const FAILURE = { error: { type: 'Error', message: 'no' } };
const LONG = { timeout_ms: 80_000_000 };

/** A host with one running script. With `restarts`, the broker is killed after everything that the script does. */
class Script extends SharedHost {
  id: string;
  /** The shell that asks for the next steps. */
  shell: number | undefined = 100;
  #live = new Set<string>();

  constructor(private readonly restarts = false) {
    super({}, {});
    this.#connect();
    this.id = this.submit('script', LONG);
    this.#live = new Set(this.started());
  }

  #connect() {
    for (const [at, task] of ['script', 'work'].entries()) {
      const own = [...this.#live].filter((id) => (id === this.id) === (task === 'script'));
      const resume = own.map((id) => ({ ...this.runs.get(id).ids, job_id: id, state: 'running' }));
      const connection = this.executor(task, { pid: at + 1, max_concurrency: 9, resume }, { idempotent: true });
      for (const id of own) this.runs.get(id).connection = connection;
    }
  }

  #settle(started: string[]) {
    for (const id of started) this.#live.add(id);
    if (!this.restarts) return;
    this.crash();
    this.#connect();
    for (const id of this.started()) this.#live.add(id);
  }

  /** The id of the step's job, and whether it is new. */
  begin(step: string, args = {}, parent = this.id) {
    const options = { parent, step, ...LONG };
    const { job_id: id } = this.request(this.client({ within_job: parent, shell_pid: this.shell }), 'enqueue', {
      task: 'work',
      args,
      options,
    });
    const started = this.started();
    this.#settle(started);
    return { id, isNew: started.includes(id) };
  }

  end(id: string, type = 'succeeded', fields = {}) {
    this.#live.delete(id);
    this.#settle(this.finish(id, type, type === 'failed' ? FAILURE : fields));
  }

  /** Waits for a step, and says what the script sees. */
  step(name: string, type = 'succeeded', args = {}, parent = this.id) {
    const { id, isNew } = this.begin(name, args, parent);
    if (isNew) this.end(id, type);
    const { state, stale_after: earlier } = this.job(id);
    return `${isNew ? 'ran' : 'replayed'} ${state}${earlier ? ` after ${earlier.join('>')}` : ''}`;
  }

  /** Cancels a step as its own client does at a signal. */
  stop(id: string) {
    this.request(this.client({ within_job: this.id }), 'cancel', { job_id: id, wait_ms: 0 });
    this.end(id, 'failed');
  }

  /** The script's executor begins to stop, and no supervisor has announced that. */
  signalExecutor() {
    this.request(this.runs.get(this.id).connection, 'unregister_tasks', { tasks: ['script'] });
  }

  /** Ends the attempt, and starts the next. */
  again(how: 'crash' | 'failed' | 'exit code' | 'cancel') {
    if (how === 'cancel') this.ask('cancel', { job_id: this.id, wait_ms: 0 });
    if (how === 'exit code') this.end(this.id, 'succeeded', { result: { exitCode: 1 } });
    else this.end(this.id, how === 'crash' ? 'interrupted' : 'failed');
    for (const id of [...this.#live].filter((id) => id !== this.id)) this.end(id, 'failed');
    this.ask('retry', { job_id: this.id });
    this.crash();
    this.#connect();
    this.#settle(this.started());
    this.pass(1_000);
    this.#settle(this.started());
    expect([...this.#live]).toEqual([this.id]);
  }
}

describe('when a shutdown reaches a script before the supervisor', () => {
  it.each(['before', 'after'])('repeats the step that was stopped %s its executor, and what followed it', (when) => {
    const h = new Script();
    h.step('fetch');
    const train = h.begin('train');
    if (when === 'after') h.signalExecutor();
    h.stop(train.id);
    if (when === 'before') h.signalExecutor();
    h.step('cleanup');
    h.again('crash');
    expect([h.step('fetch'), h.step('train'), h.step('cleanup')]).toEqual([
      'replayed completed',
      'ran completed',
      'ran completed',
    ]);
  });

  it('keeps the steps that end by themselves in the grace period', () => {
    const h = new Script();
    h.signalExecutor();
    h.step('gpu', 'failed');
    h.step('cpu');
    h.again('crash');
    expect([h.step('gpu'), h.step('cpu')]).toEqual(['replayed discarded', 'replayed completed']);
  });
});

describe.each([false, true])('with restarts of the broker: %s', (restarts) => {
  it.each(['crash', 'cancel'] as const)('replays a failure that the script went past, after a %s', (how) => {
    const h = new Script(restarts);
    h.step('gpu', 'failed');
    h.step('cpu');
    h.step('upload', 'failed');
    for (let round = 0; round < 2; round++) {
      h.again(how);
      expect([h.step('gpu'), h.step('cpu'), h.step('upload', 'failed')]).toEqual([
        'replayed discarded',
        'replayed completed',
        'ran discarded',
      ]);
    }
  });

  it('repeats a failure beside a success that was asked for earlier, and does not warn', () => {
    const h = new Script(restarts);
    const [a, b] = [h.begin('a'), h.begin('b')];
    h.end(a.id, 'failed');
    h.end(b.id);
    h.again('crash');
    expect([h.step('a'), h.step('b')]).toEqual(['ran completed', 'replayed completed']);
  });

  it('repeats a failure with corrected arguments, and warns from then on', () => {
    const h = new Script(restarts);
    h.step('gpu', 'failed');
    h.step('cpu');
    h.again('crash');
    expect([h.step('gpu', 'succeeded', { fixed: 1 }), h.step('cpu')]).toEqual([
      'ran completed',
      'replayed completed after gpu',
    ]);
    h.again('crash');
    expect([h.step('gpu', 'succeeded', { fixed: 1 }), h.step('cpu')]).toEqual([
      'replayed completed',
      'replayed completed after gpu',
    ]);
  });

  it.each(['failed', 'exit code'] as const)('finishes the missing item of a loop after "%s"', (how) => {
    const h = new Script(restarts);
    const loop = (second) => [h.step('1'), h.step('2', second), h.step('3')];
    loop('failed');
    h.again('crash');
    expect(loop('succeeded')[1]).toBe('replayed discarded');
    h.again(how);
    // An interruption before the loop does not bring the failure back.
    h.again('crash');
    expect(loop('succeeded')).toEqual(['replayed completed', 'ran completed', 'replayed completed after 2']);
  });

  it('does not warn of a step that first ran after the repeated one', () => {
    const h = new Script(restarts);
    h.step('a', 'failed');
    h.again('failed');
    h.step('a');
    h.step('b');
    h.again('failed');
    expect([h.step('a'), h.step('b')]).toEqual(['replayed completed', 'replayed completed']);
  });

  it('replays and repeats nested steps by the same rules, and does not warn of the enclosing step', () => {
    const h = new Script(restarts);
    const inner = () => {
      const { id } = h.begin('outer');
      return { id, seen: [h.step('gpu', 'failed', {}, id), h.step('cpu', 'succeeded', {}, id)] };
    };
    h.end(h.begin('outer').id, 'failed');
    h.again('failed');
    inner();
    h.again('crash');
    const second = inner();
    expect(second.seen).toEqual(['replayed discarded', 'replayed completed']);
    h.end(second.id, 'failed');
    h.again('crash');
    expect(inner().seen).toEqual(['ran discarded', 'replayed completed after outer>gpu']);
  });

  it.each([
    [false, 'replayed cancelled'],
    [true, 'ran completed'],
  ])('replays a step that the script has stopped, unless the host stops: %s', (draining, expected) => {
    const h = new Script(restarts);
    const { id } = h.begin('slow');
    h.reload({ draining });
    h.stop(id);
    h.step('next');
    h.reload({ draining: false });
    h.again('crash');
    expect(h.step('slow')).toBe(expected);
  });

  it.each(['succeeded', 'failed'])('starts a stopped server again in each attempt, if its user has %s', (type) => {
    const h = new Script(restarts);
    for (const how of ['ran', 'replayed', 'replayed']) {
      const server = h.begin('server');
      expect(server.isNew).toBe(true);
      expect(h.step('use', type)).toContain(how);
      h.stop(server.id);
      expect(h.step('pack')).toContain(`${how} completed`);
      h.again('crash');
    }
  });

  it.each<[string, (h: Script, slow: string, earlier: string) => unknown]>([
    ['a step inside it has ended', (h, slow) => h.step('inner', 'succeeded', {}, slow)],
    ['a step inside another has ended', (h, _, earlier) => h.step('inner', 'succeeded', {}, earlier)],
    ['an earlier step has ended', (h, _, earlier) => h.end(earlier)],
    ['a later step has begun', (h) => h.begin('later')],
    ['a later step was stopped too', (h) => h.stop(h.begin('later').id)],
  ])('replays a stopped step before its fallback, although %s', (_, meanwhile) => {
    const h = new Script(restarts);
    const [earlier, slow] = [h.begin('earlier').id, h.begin('slow').id];
    meanwhile(h, slow, earlier);
    h.stop(slow);
    h.step('fallback');
    h.again('crash');
    expect([h.step('slow'), h.step('fallback')]).toEqual(['replayed cancelled', 'replayed completed']);
  });

  it.each([
    ['under timeout', [undefined, 100, 100]],
    ['of a handler or an earlier CLI', [undefined, undefined, undefined]],
    ['of one branch of a parallel loop', [101, 102, 101]],
    ['of a shell under timeout', [101, 101, 100]],
  ])('replays a stopped step %s, although another began and ended beside it', (_, shells) => {
    const h = new Script(restarts);
    h.shell = shells[0];
    const { id } = h.begin('slow');
    h.shell = shells[1];
    h.step('sibling');
    h.stop(id);
    h.shell = shells[2];
    h.step('fallback');
    h.again('crash');
    expect([h.step('slow'), h.step('fallback')]).toEqual(['replayed cancelled', 'replayed completed']);
  });

  it('replays a step that has failed by itself, although another began and ended beside it', () => {
    const h = new Script(restarts);
    const { id } = h.begin('gpu');
    h.step('sound');
    h.end(id, 'failed');
    h.step('cpu');
    h.again('crash');
    expect(h.step('gpu')).toBe('replayed discarded');
  });

  it.each([
    ['its own client', true, 'step_unfinished'],
    ['a client outside it', false, undefined],
  ])('fails a script for an undelivered output only if it reports that itself (from %s)', (_, isWithin, type) => {
    const h = new Script(restarts);
    const { id } = h.begin('a');
    h.end(id);
    h.request(h.client(isWithin ? { within_job: h.id } : {}), 'cancel', { job_id: id, undelivered: true });
    h.step('b');
    h.end(h.id);
    expect([h.job(h.id).error?.type, h.job(id).state]).toEqual([type, 'completed']);
  });

  it.each([
    [{ undelivered: true }, 'step_unfinished'],
    [{}, undefined],
  ])('fails a script that cancels an unknown job only for an undelivered output: %j', (fields, type) => {
    const h = new Script(restarts);
    h.request(h.client({ within_job: h.id }), 'cancel', { job_id: 'f'.repeat(32), ...fields });
    h.step('b');
    h.end(h.id);
    expect(h.job(h.id).error?.type).toBe(type);
  });

  it.each([
    ['!a !a a', undefined],
    ['!a !b b a', undefined],
    ['!a a !b b', undefined],
    ['!a b', 'step_unfinished'],
    ['!a !b a', 'step_unfinished'],
    ['!a !b b', 'step_unfinished'],
    ['a !a', 'step_unfinished'],
    ['!a ! a', 'step_unfinished'],
    ['! !a a', 'step_unfinished'],
    ['a crash !a', 'step_unfinished'],
    ['a crash !a a', undefined],
    ['!a crash b', undefined],
  ])('fails a script only if a step that could not be stored ("!") stays missing: "%s"', (course, type) => {
    const h = new Script(restarts);
    for (const word of course.split(' ')) {
      const report = { job_id: 'f'.repeat(32), undelivered: true, step: word.slice(1) || undefined };
      if (word === 'crash') h.again('crash');
      else if (word.startsWith('!')) h.request(h.client({ within_job: h.id }), 'cancel', report);
      else h.step(word);
    }
    h.end(h.id);
    expect([h.job(h.id).state, h.job(h.id).error?.type]).toEqual([type ? 'discarded' : 'completed', type]);
  });

  it.each([
    ['has other arguments', 'succeeded', { other: true }, 'step_unfinished'],
    ['follows a failure', 'failed', {}, 'step_unfinished'],
    ['still runs', undefined, {}, 'step_unfinished'],
    ['repeats a success', 'succeeded', {}, undefined],
  ])('decides the outcome of a script whose repeated step %s', (_, end, args, error) => {
    const h = new Script(restarts);
    const { id } = h.begin('a');
    if (end !== undefined) h.end(id, end);
    expect(h.begin('a', args).id).toBeUndefined();
    if (end === undefined) h.end(id);
    h.end(h.id);
    expect(h.job(h.id).error?.type).toBe(error);
  });

  it('marks a refused step once its script has succeeded without it', () => {
    const h = new Script(restarts);
    const [a, b, c] = ['a', 'b', 'c'].map((name) => h.begin(name).id);
    for (const id of [a, b, c]) h.end(id);
    expect(h.begin('c').id).toBeUndefined();
    h.again('crash');
    h.step('a');
    h.step('c');
    expect([h.begin('a').id, h.begin('b', { other: true }).id]).toEqual([undefined, undefined]);
    expect(h.job(b).refused).toBeUndefined();
    expect([a, b, c].map((id) => h.job(id).changed)).toEqual([false, true, false]);
    h.end(h.id);
    expect([h.job(h.id).state, ...[a, b, c].map((id) => h.job(id).refused)]).toEqual([
      'completed',
      'duplicate',
      'changed',
      undefined,
    ]);
  });

  it.each([
    ['stopped', 'after', true, 'step_unfinished'],
    ['succeeded', 'after', true, 'step_unfinished'],
    ['failed', 'after', false, 'step_unfinished'],
    ['succeeded', 'after', false, undefined],
    ['stopped', 'after', false, undefined],
    ['stopped', 'before', true, undefined],
    ['failed', 'before', true, undefined],
  ])("decides a script's outcome if its step has %s %s its exit (leftovers killed: %s)", (end, when, killed, error) => {
    const h = new Script(restarts);
    const { id } = h.begin('copy');
    const early = h.wall;
    h.pass(100);
    if (end === 'stopped') h.stop(id);
    else h.end(id, end);
    h.pass(100);
    h.end(h.id, 'succeeded', { leftovers: [{ since: when === 'after' ? early : h.wall, until: h.wall, killed }] });
    expect([h.job(h.id).state, h.job(h.id).error?.type]).toEqual([error ? 'discarded' : 'completed', error]);
  });
});

it.each([
  ['a step that has succeeded', 'after', true, 'step_unfinished'],
  ['a step that has succeeded', 'before', true, undefined],
  ['an independent job', 'after', true, 'step_unfinished'],
  ['an independent job', 'after', false, undefined],
  ['an independent job', 'before', true, undefined],
])("decides a script's outcome if its client for %s ends %s its exit (killed: %s)", (what, when, killed, error) => {
  const h = new Script();
  const id = what === 'an independent job' ? h.submit('work', LONG) : h.begin('dump').id;
  if (what !== 'an independent job') h.end(id);
  h.pass(100);
  const early = h.wall;
  h.pass(100);
  h.request(h.client({ within_job: h.id }), 'cancel', { job_id: id, wait_ms: 0 });
  h.pass(100);
  h.end(h.id, 'succeeded', { leftovers: [{ since: when === 'after' ? early : h.wall, until: h.wall, killed }] });
  expect([h.job(h.id).state, h.job(h.id).error?.type]).toEqual([error ? 'discarded' : 'completed', error]);
});

it.each([
  [1, undefined],
  [0, 'step_unfinished'],
])("decides a script's outcome if leftovers are signalled %i ms after it cancels a job", (later, error) => {
  const h = new Script();
  const id = h.submit('work', LONG);
  const since = h.wall;
  h.pass(100);
  const signalled = h.wall + later;
  h.request(h.client({ within_job: h.id }), 'cancel', { job_id: id, wait_ms: 0 });
  h.pass(100);
  h.end(h.id, 'succeeded', { leftovers: [{ since, until: h.wall, killed: true, signalled }] });
  expect([h.job(h.id).state, h.job(h.id).error?.type]).toEqual([error ? 'discarded' : 'completed', error]);
});

it.each([
  ['stopped', 1, undefined],
  ['stopped', 0, 'step_unfinished'],
  ['succeeded', 1, 'step_unfinished'],
  ['failed', 1, 'step_unfinished'],
])("decides a script's outcome if its step has %s %i ms before leftovers are signalled", (end, later, error) => {
  const h = new Script();
  const { id } = h.begin('preview');
  const since = h.wall;
  h.pass(100);
  const signalled = h.wall + later;
  if (end === 'stopped') h.stop(id);
  else h.end(id, end);
  h.pass(100);
  h.end(h.id, 'succeeded', { leftovers: [{ since, until: h.wall, killed: true, signalled }] });
  expect([h.job(h.id).state, h.job(h.id).error?.type]).toEqual([error ? 'discarded' : 'completed', error]);
});

it("does not blame a program's leftovers for a later step, or for one of the handler itself", () => {
  const h = new Script();
  const since = h.wall;
  const own = h.ask('enqueue', { task: 'work', args: {}, options: { parent: h.id, step: 'own' } }).job_id;
  h.started();
  h.pass(100);
  h.end(own);
  const until = h.wall;
  h.pass(100);
  h.step('later');
  h.end(h.id, 'succeeded', { leftovers: [null, { since: 'x' }, { since, until, killed: true }] });
  expect(h.job(h.id).state).toBe('completed');
});
