/**
 * Drives the core through a seeded series of submits, cancels, retries, crashes and restarts. The checks use what the
 * simulated executors really run, never the broker's own accounts. Cancelled work runs on until it is reported.
 */
import assert from 'node:assert/strict';
import { SharedHost } from './shared-host.js';

const RESOURCES = { gpu: 1, cpu: 4 };
/** `x` and `y` both serve `a`, but only `y` needs the GPU for it. */
const TASKS = { x: ['a', 'b'], y: ['a'], z: ['c'] };
const POLICY = { resources: RESOURCES, tasks: { b: { uses: { cpu: 2 } } }, executors: { y: { uses: ['gpu'] } } };
const SLOTS = 3;

export class RandomHost {
  starts = 0;
  // The window is longer than a run, so the documented bounds on a hold never apply.
  readonly #host = new SharedHost({ resumeWindowMs: 600_000 }, POLICY);
  readonly #executors = Object.keys(TASKS).map((name, at) => ({ name, pid: at + 1, connection: null, work: [] }));
  readonly #jobs = new Map();
  readonly #succeeded = new Set();

  constructor(private seed: number) {}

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
    this.#jobs.set(this.#host.submit(task, options), options);
  }

  #connect(executor): void {
    if (executor.connection !== null) return;
    const { name, pid, work } = executor;
    const resume = work.map(({ ids, job_id }) => ({ ...ids, job_id, state: 'running' }));
    const hello = { runtime_id: name, pid, max_concurrency: SLOTS, resume };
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
        const { job_id, task, reservation_id, execution_id } = this.#host.take(connection, 'execute');
        const { after, uses, exclusive } = this.#jobs.get(job_id);
        assert(
          after.every((id) => this.#succeeded.has(id) && this.#host.job(id).state === 'completed'),
          'a job started before its dependency',
        );
        const gpu = name === 'y' ? 1 : (uses.gpu ?? 0);
        const cpu = Math.max(task === 'b' ? 2 : 0, uses.cpu ?? 0);
        work.push({ ids: { reservation_id, execution_id }, job_id, gpu, cpu, exclusive, wanted: true });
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
    for (const job_id of this.#jobs.keys()) host.ask('retry', { job_id });
    settle();
    assert.deepEqual(host.journal.census.byState(), { completed: this.#jobs.size });
    assert.deepEqual(host.journal.load().holds, []);
  }
}
