/**
 * Drives the core through a seeded series of submits, cancels, retries, crashes and restarts. The checks use what the
 * simulated executors really run, never the broker's own accounts. Cancelled work runs on until it is reported.
 */
import assert from 'node:assert/strict';
import { SharedHost } from './shared-host.js';

const RESOURCES = { gpu: 1, cpu: 4 };
/** What a reload makes of the resource `card`: a count, or lists that are reordered, shrunk and grown. */
const CARDS = [['0', '1', '2'], ['2', '1', '0'], ['1', '2'], ['3', '0'], 2, 3];
/** Lists with shares. A job uses at most two, so its units show which shares it holds. */
export const SHARED_CARDS = [
  ['0', '0', '1', '1'],
  ['0', '1', '0'],
  ['1', '2'],
  ['2', '2'],
  ['0', '1', '1', '2', '2'],
  3,
];
/** `x` and `y` both serve `a`, but only `y` needs the GPU for it. */
const TASKS = { x: ['a', 'b'], y: ['a'], z: ['c'] };
const POLICY = { ...cardPolicy(CARDS[0]), tasks: { b: { uses: { cpu: 2 } } }, executors: { y: { uses: ['gpu'] } } };
const SLOTS = 3;

function cardPolicy(card) {
  return Array.isArray(card)
    ? { resources: RESOURCES, units: { card } }
    : { resources: { ...RESOURCES, card }, units: {} };
}

export class RandomHost {
  starts = 0;
  // The window is longer than a run, so the documented bounds on a hold never apply.
  readonly #host = new SharedHost({ resumeWindowMs: 600_000 }, POLICY);
  readonly #executors = Object.keys(TASKS).map((name, at) => ({ name, pid: at + 1, connection: null, work: [] }));
  readonly #jobs = new Map();
  readonly #succeeded = new Set();

  constructor(
    private seed: number,
    private readonly cards = CARDS,
  ) {
    if (cards !== CARDS) this.#host.reload(cardPolicy(cards[0]));
  }

  run(steps: number): void {
    for (let step = 0; step < steps; step++) {
      this.#act();
      this.#observe();
    }
    this.#drain();
  }

  #below(n: number): number {
    this.seed = (Math.imul(this.seed, 1_664_525) + 1_013_904_223) >>> 0;
    return Math.floor((this.seed / 2 ** 32) * n);
  }

  #act(): void {
    const host = this.#host;
    const executor = this.#executors[this.#below(3)];
    const job_id = [...this.#jobs.keys()].at(-1 - this.#below(8));
    const dice = this.#below(100);
    if (dice < 25 || job_id === undefined) this.#submit(job_id);
    else if (dice < 50) this.#report(executor, this.#below(4) > 0);
    else if (dice < 68) this.#connect(executor);
    else if (dice < 76) host.ask('cancel', { job_id: executor.work[0]?.job_id ?? job_id });
    else if (dice < 83) host.ask('retry', { job_id });
    else if (dice < 86) host.reload(cardPolicy(this.cards[this.#below(this.cards.length)]));
    else if (dice < 91) host.pass(this.#below(1500));
    else if (dice < 97) {
      if (dice < 94) {
        host.alive.delete(executor.pid);
        Object.assign(executor, { pid: executor.pid + 3, work: [] });
      }
      host.disconnect(executor.connection);
      executor.connection = null;
    } else {
      if (dice < 99) host.crash();
      else host.restart();
      for (const each of this.#executors) each.connection = null;
    }
  }

  #submit(earlier: string | undefined): void {
    const task = 'abc'[this.#below(3)];
    const options = {
      priority: this.#below(3),
      retries: this.#below(2),
      timeout_ms: this.#below(5) === 0 ? 500 : 3_600_000,
      delay_ms: this.#below(6) === 0 ? 700 : 0,
      after: [earlier, [...this.#jobs.keys()].at(-1)].filter((id) => id !== undefined && this.#below(4) === 0),
      uses: [{}, {}, { gpu: 1 }, { cpu: 1 + this.#below(4) }, { gpu: 1, cpu: 3 }][this.#below(5)],
      exclusive: this.#below(15) === 0,
    };
    if (this.#below(2) === 0) options.uses = { ...options.uses, card: 1 + Number(this.#below(4) === 0) };
    if (options.after.length > 0) options.run_if = ['success', 'failure', 'always'][this.#below(3)];
    this.#jobs.set(this.#host.submit(task, options), options);
  }

  #connect(executor): void {
    if (executor.connection !== null) return;
    const { name, pid, work } = executor;
    const resume = work.map(({ ids, job_id }) => ({ ...ids, job_id, state: 'running' }));
    const hello = { runtime_id: name, pid, max_concurrency: SLOTS, resume, after_results: true };
    this.#host.alive.add(pid);
    executor.connection = this.#host.worker(TASKS[name], hello, name === 'z' ? {} : { a: { idempotent: true } });
    // Unwanted work takes its time to stop, and is never reported.
    for (const [at, { wanted }] of this.#host.greetings.get(executor.connection).resume.entries())
      work[at].wanted = wanted;
  }

  #report({ connection, work }, isSuccess: boolean): void {
    if (connection === null || work.length === 0) return;
    const [{ ids, job_id, wanted }] = work.splice(this.#below(work.length), 1);
    if (!wanted) return;
    if (isSuccess) this.#succeeded.add(job_id);
    this.#host.request(connection, isSuccess ? 'succeeded' : 'failed', { ...ids, error: { type: 'Bad' } });
  }

  #observe(): void {
    for (const { name, connection, work } of this.#executors) {
      while (this.#host.has(connection, 'execute')) {
        const order = this.#host.take(connection, 'execute');
        const { job_id, task, reservation_id, execution_id } = order;
        const { uses, exclusive } = this.#jobs.get(job_id);
        this.#checkDependencies(order);
        const cards = this.#cardsOf(order, uses.card ?? 0);
        const gpu = name === 'y' ? 1 : (uses.gpu ?? 0);
        const cpu = Math.max(task === 'b' ? 2 : 0, uses.cpu ?? 0);
        work.push({ ids: { reservation_id, execution_id }, job_id, gpu, cpu, cards, exclusive, wanted: true });
        this.starts++;
      }
      assert(work.filter(({ wanted }) => wanted).length <= SLOTS, 'an executor has too many jobs');
    }
    const all = this.#executors.flatMap(({ work }) => work);
    for (const [name, capacity] of Object.entries(RESOURCES)) {
      assert(all.reduce((sum, work) => sum + work[name], 0) <= capacity, `${name} is over-committed`);
    }
    assert(all.length <= 1 || !all.some(({ exclusive }) => exclusive), 'a whole-host job is not alone');
  }

  /** Checks the units of a job that starts, and returns each once for every share that the job holds. */
  #cardsOf({ units }, count: number): string[] {
    const listed = this.#host.policy.units.card;
    const named = units?.card ?? [];
    const sharesOf = (list, card): number => list.filter((each) => each === card).length;
    const fewest = count === 2 && listed?.some((card) => sharesOf(listed, card) === 2) ? 1 : count;
    assert.equal(named.length, listed === undefined ? 0 : fewest, 'a job did not get the fewest units');
    const cards = named.length === 1 ? Array(count).fill(named[0]) : named;
    const held = [...cards, ...this.#executors.flatMap(({ work }) => work.flatMap((each) => each.cards))];
    for (const card of named) assert(sharesOf(held, card) <= sharesOf(listed, card), `unit ${card} is overfull`);
    return cards;
  }

  #checkDependencies(order): void {
    const { after, run_if = 'success' } = this.#jobs.get(order.job_id);
    assert.deepEqual(
      order.after.map(({ job_id }) => job_id),
      [...new Set(after)],
    );
    for (const { job_id, state, failed } of order.after) {
      assert(['completed', 'discarded', 'cancelled'].includes(state), 'a job started before its dependency');
      if (run_if === 'success') assert(this.#succeeded.has(job_id) && !failed, 'a job started after a failure');
    }
    if (run_if === 'failure' && order.attempt === 1)
      assert(
        order.after.some(({ failed }) => failed),
        'a job ran although nothing had failed',
      );
  }

  /** With healthy executors and a retry of each failure, every job must succeed, and nothing may stay held. */
  #drain(): void {
    const host = this.#host;
    const settle = (): void => {
      this.#observe();
      while (this.#executors.some(({ work }) => work.length > 0)) {
        for (const executor of this.#executors) {
          this.#report(executor, true);
          this.#observe();
        }
      }
    };
    for (const executor of this.#executors) this.#connect(executor);
    settle();
    // A new connection shows that unwanted work has ended, which spares the wait for its hold to expire.
    for (const executor of this.#executors) {
      host.disconnect(executor.connection);
      executor.connection = null;
      this.#connect(executor);
      settle();
    }
    for (let round = 0; round < 12; round++) {
      host.pass(400);
      settle();
    }
    assert.deepEqual(
      host.journal.load().jobs.map(({ id }) => host.job(id).waiting),
      [],
      'a runnable job never started',
    );
    // One by one, because a retry is refused while a job cleans up after the failure.
    for (const job_id of this.#jobs.keys()) {
      host.ask('retry', { job_id });
      settle();
    }
    assert.deepEqual(host.journal.jobCounts.byState(), { completed: this.#jobs.size });
    assert.deepEqual(host.journal.load().holds, []);
  }
}
