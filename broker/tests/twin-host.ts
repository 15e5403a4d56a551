/**
 * Drives the core through a seeded series of submits, kills, cuts and restarts, with executors of equal names and pids.
 * The checks use what the simulated processes really run, never the broker's own accounts.
 */
import assert from 'node:assert/strict';
import { SharedHost } from './shared-host.js';

/** Longer than a run, so the documented bound for a process out of sight never applies within it. */
const WINDOW_MS = 30_000;
/** What a process adds to its name and pid. The broker can see the first kind only. */
const KINDS = [
  (n: number) => ({ instance_id: `instance-${n}`, pid_namespace: `seen-${n}` }),
  (n: number) => ({ instance_id: `instance-${n}`, pid_namespace: `hidden-${n}` }),
  () => ({}),
];

export class TwinHost {
  readonly #host = new SharedHost({ resumeWindowMs: WINDOW_MS }, { resources: { gpu: 2 } });
  #processes = 0;
  readonly #executors;
  /** Dead executors whose programs still run. */
  readonly #dying = [];
  readonly #started = new Set();
  readonly #sessions = [];
  readonly #pins = new Map();
  /** Jobs that a living executor reported, and that nobody cancelled. */
  readonly #done = new Set();
  readonly #cancelled = new Set();

  constructor(private seed: number) {
    this.#executors = [0, 1, 2].map(() => this.#spawn());
  }

  get starts(): number {
    return this.#started.size;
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

  #spawn() {
    const n = ++this.#processes;
    this.#host.alive.add(100 + n);
    this.#host.nested.set(`seen-${n}/1`, 100 + n);
    return { n, hello: KINDS[this.#below(KINDS.length)](n), connection: null, work: [] };
  }

  #act(): void {
    const host = this.#host;
    const at = this.#below(3);
    const executor = this.#executors[at];
    const dice = this.#below(100);
    if (dice < 15) host.submit('t', { timeout_ms: 86_400_000, uses: this.#below(2) === 0 ? ['gpu'] : [] });
    else if (dice < 30) this.#submitToSession();
    else if (dice < 52) this.#report(executor);
    else if (dice < 76) this.#connect(executor);
    else if (dice < 79 && executor.work.length > 0) {
      this.#cancelled.add(executor.work[0].job_id);
      host.ask('cancel', { job_id: executor.work[0].job_id });
    } else if (dice < 86) {
      host.pass(this.#below(500));
      this.#observe();
      host.programs.delete(this.#dying.shift()?.hello.instance_id);
    } else if (dice < 96) {
      if (dice < 90) {
        host.alive.delete(100 + executor.n);
        host.programs.add(executor.hello.instance_id);
        this.#dying.push(executor);
        this.#executors[at] = this.#spawn();
      }
      host.disconnect(executor.connection);
      executor.connection = null;
    } else {
      host.crash();
      for (const each of this.#executors) each.connection = null;
    }
  }

  #submitToSession(): void {
    if (this.#sessions.length === 0 || this.#below(5) === 0) {
      this.#sessions.unshift(`s${this.#sessions.length}`);
      this.#host.ask('open_session', { session_id: this.#sessions[0], task: 't' });
    }
    const session_id = this.#sessions[this.#below(Math.min(3, this.#sessions.length))];
    // It is refused if the session is busy.
    this.#host.ask('enqueue', { task: 't', args: {}, options: { timeout_ms: 86_400_000 }, session_id });
  }

  #connect(executor): void {
    if (executor.connection !== null) return;
    const resume = executor.work.map(({ ids, job_id }) => ({ ...ids, job_id, state: 'running' }));
    const hello = { runtime_id: 'worker-1', pid: 1, max_concurrency: 2, resume, ...executor.hello };
    executor.connection = this.#host.worker(['t'], hello);
    const answers = this.#host.greetings.get(executor.connection).resume;
    executor.work = executor.work.filter(({ job_id }, at) => {
      assert(answers[at].wanted || this.#cancelled.has(job_id), 'an executor lost its job to a twin');
      return answers[at].wanted;
    });
  }

  #report({ connection, work }): void {
    if (connection === null || work.length === 0) return;
    const { ids, job_id } = work.shift();
    if (!this.#cancelled.has(job_id)) this.#done.add(job_id);
    this.#host.request(connection, 'succeeded', ids);
  }

  #observe(): void {
    for (const { n, connection, work } of this.#executors) {
      while (this.#host.has(connection, 'execute')) {
        const { job_id, reservation_id, execution_id, session_id, uses } = this.#host.take(connection, 'execute');
        assert(!this.#started.has(job_id), 'a job started twice');
        this.#started.add(job_id);
        assert.equal(this.#pins.get(session_id) ?? n, n, 'a pinned session moved to another process');
        if (session_id !== undefined) this.#pins.set(session_id, n);
        work.push({ ids: { reservation_id, execution_id }, job_id, gpu: uses?.gpu ?? 0 });
      }
    }
    const running = [...this.#executors, ...this.#dying].flatMap(({ work }) => work);
    assert(running.reduce((sum, { gpu }) => sum + gpu, 0) <= 2, 'the GPUs are over-committed');
  }

  /** One window after the last death, every job must run to its end, although their timeouts are a day. */
  #drain(): void {
    const host = this.#host;
    this.#dying.length = 0;
    host.programs.clear();
    for (const executor of this.#executors) this.#connect(executor);
    host.pass(WINDOW_MS + 1000);
    for (this.#observe(); this.#executors.some(({ work }) => work.length > 0); this.#observe()) {
      for (const executor of this.#executors) this.#report(executor);
    }
    const { jobs, holds } = host.journal.load();
    assert.deepEqual([jobs.map(({ id }) => host.job(id).waiting), holds], [[], []]);
    for (const id of this.#done) assert.equal(host.job(id).state, 'completed', 'a result was lost');
  }
}
