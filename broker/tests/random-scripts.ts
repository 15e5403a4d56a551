/**
 * Drives the core with seeded scripts whose steps nest and run side by side, through failures, cancels and crashes. The
 * checks use what the simulated executors really run. Cancelled work runs on until it is reported.
 */
import assert from 'node:assert/strict';
import { SharedHost } from './shared-host.js';

const SLOTS = { script: 3, nested: 64, work: 2 };
const CARDS = ['0', '1', '2'];
const HOUR = 3_600_000;

/** What a job does. `path` is unique, and begins with that of its parent. The steps of a stage run side by side. */
interface Plan {
  readonly path: string;
  readonly task: string;
  readonly options: Record<string, unknown>;
  readonly stages: Plan[][];
  /** Its parent goes on if it fails, as it always does if its task is `work`. */
  readonly isOptional: boolean;
}

interface Run {
  readonly plan: Plan;
  readonly id: string;
  readonly ids: Record<string, unknown>;
  readonly cards: string[];
  readonly stages: Plan[][];
  readonly parent: Run | undefined;
  awaited: string[];
  /** The paths of the optional steps that it has seen fail. */
  readonly failed: string[];
  /** The broker has asked it to stop, or takes no report of it. */
  fate: 'wanted' | 'cancelled' | 'unwanted';
}

interface Executor {
  readonly task: string;
  pid: number;
  connection: number | null;
  runs: Run[];
}

export class RandomScripts {
  starts = 0;
  // The window is longer than a run, so the documented bounds on a hold never apply.
  readonly #host = new SharedHost({ resumeWindowMs: HOUR }, { units: { card: CARDS } });
  readonly #executors: Executor[] = Object.keys(SLOTS).map((task, at) => ({
    task,
    pid: at + 1,
    connection: null,
    runs: [],
  }));
  readonly #plans = new Map<string, Plan>();
  /** By the id of a step. */
  readonly #askers = new Map<string, Run>();
  readonly #roots: string[] = [];
  readonly #succeeded = new Set<string>();
  /** Failed steps that their parent has gone past. No job around them has failed since. */
  readonly #passed = new Set<string>();
  /** The roots that were cancelled just after they had gone past a failure. */
  readonly #interrupted = new Set<string>();

  /** Unless `mayDeadlock`, the plans contain no cycle, and so no step may fail as `deadlock`. */
  constructor(
    private seed: number,
    private readonly mayDeadlock: boolean,
  ) {}

  run(actions: number): void {
    for (let action = 0; action < actions; action++) {
      this.#act();
      this.#observe();
    }
    this.#finishAll();
  }

  #below(n: number): number {
    this.seed = (Math.imul(this.seed, 1_664_525) + 1_013_904_223) >>> 0;
    return Math.floor((this.seed / 2 ** 32) * n);
  }

  /** `most`: the cards that it can borrow, or those of the host. */
  #plan(path: string, depth: number, most: number): Plan {
    const isScript = depth === 0 || (depth < 3 && this.#below(2) === 0);
    let task = isScript ? 'nested' : 'work';
    if (depth === 0 || (this.mayDeadlock && this.#below(5) === 0)) task = 'script';
    const cards = this.#below(2) * (1 + this.#below(this.mayDeadlock ? CARDS.length : most));
    const exclusive = (this.mayDeadlock || depth === 0 || !isScript) && this.#below(8) === 0;
    const options = {
      uses: cards === 0 ? {} : { card: cards },
      exclusive,
      retries: this.#below(3),
      timeout_ms: 20 * HOUR,
    };
    const stage = (name: string): Plan[] =>
      [...'xy'.slice(this.#below(2))].map((side) => this.#plan(`${path}${name}${side}/`, depth + 1, cards || most));
    const stages = isScript ? [...'ab'.slice(this.#below(2))].map(stage) : [];
    const plan = { path, task, options, stages, isOptional: this.#below(2) === 0 };
    this.#plans.set(path, plan);
    return plan;
  }

  #act(): void {
    const host = this.#host;
    const executor = this.#executors[this.#below(3)];
    const run = executor.runs[this.#below(executor.runs.length)];
    const job_id = this.#roots[this.#below(this.#roots.length)];
    const dice = this.#below(100);
    if (job_id === undefined || (dice < 4 && this.#roots.length < 5)) {
      const { task, options, path } = this.#plan(`${this.#roots.length}/`, 0, CARDS.length);
      this.#roots.push(host.submit(task, { ...options, priority: this.#below(2) }, { args: { path } }));
    } else if (dice < 55) this.#advance(executor, run);
    else if (dice < 62) this.#report(executor, run, 'failed');
    else if (dice < 77) this.#connect(executor);
    else if (dice < 79) host.ask('cancel', { job_id: run?.id ?? job_id });
    else if (dice < 85) host.ask('retry', { job_id });
    else if (dice < 87) host.reload({ draining: this.#below(3) === 0 });
    else if (dice < 94) host.pass(this.#below(2_000));
    else if (dice < 98) {
      if (dice < 97) this.#kill(executor);
      host.disconnect(executor.connection);
      executor.connection = null;
    } else {
      for (const each of this.#executors) each.connection = null;
      if (dice < 99) {
        for (const each of this.#executors) this.#kill(each);
        host.borrow();
      }
      host.crash();
    }
  }

  #kill(executor: Executor): void {
    this.#host.alive.delete(executor.pid);
    executor.pid += this.#executors.length;
    executor.runs = [];
  }

  #connect(executor: Executor): void {
    if (executor.connection !== null) return;
    const { task, pid, runs } = executor;
    const resume = runs.map(({ ids, id }) => ({ ...ids, job_id: id, state: 'running' }));
    const hello = { runtime_id: task, pid, max_concurrency: SLOTS[task], resume };
    this.#host.alive.add(pid);
    executor.connection = this.#host.worker([task], hello, { [task]: { idempotent: this.#below(3) > 0 } });
    for (const [at, { wanted }] of this.#host.greetings.get(executor.connection).resume.entries()) {
      if (!wanted) runs[at].fate = 'unwanted';
    }
  }

  /** Lets a run begin its next stage or end, if its steps have ended. All steps of a stage come in one turn. */
  #advance(executor: Executor, run: Run | undefined): void {
    if (run === undefined || executor.connection === null) return;
    if (run.fate !== 'wanted') return this.#report(executor, run, 'failed');
    const host = this.#host;
    const steps = run.awaited.map((id) => host.job(id));
    for (const step of steps) assert(this.mayDeadlock || step?.error?.type !== 'deadlock', step?.error?.message);
    const isIgnored = (step): boolean => step?.state === 'discarded' && this.#plans.get(step.args.path).isOptional;
    const needed = steps.filter((step) => !isIgnored(step));
    if (needed.some((step) => ['discarded', 'cancelled', undefined].includes(step?.state)))
      return this.#report(executor, run, 'failed');
    if (needed.some(({ state }) => state !== 'completed')) return;
    if (needed.length > 0) for (const path of run.failed) this.#passed.add(path);
    // Chance alone hardly ever interrupts a script at this point.
    const root = this.#roots[Number.parseInt(run.plan.path, 10)];
    if (needed.length > 0 && run.failed.length > 0 && !this.#interrupted.has(root)) {
      this.#interrupted.add(root);
      host.ask('cancel', { job_id: root });
      run.awaited = [];
      return;
    }
    run.failed.push(...steps.filter(isIgnored).map(({ args }) => args.path));
    const stage = run.stages.shift();
    const isDoomed = run.plan.isOptional && run.plan.task === 'work';
    if (stage === undefined) return this.#report(executor, run, isDoomed ? 'failed' : 'succeeded');
    for (const { task, path, options } of stage) {
      const step = path.split('/').at(-2);
      host.send(host.producer, 'enqueue', { task, args: { path }, options: { ...options, parent: run.id, step } });
    }
    host.turn();
    run.awaited = stage.map(() => host.take(host.producer, 'enqueued').job_id as string);
    for (const id of run.awaited) this.#askers.set(id, run);
  }

  #report(executor: Executor, run: Run | undefined, type: 'succeeded' | 'failed'): void {
    if (run === undefined || executor.connection === null) return;
    executor.runs.splice(executor.runs.indexOf(run), 1);
    if (type === 'succeeded') this.#succeeded.add(run.plan.path);
    else if (run.fate === 'wanted')
      for (const path of this.#passed)
        if (path.startsWith(run.plan.path) && path !== run.plan.path) this.#passed.delete(path);
    if (run.fate !== 'unwanted') this.#host.request(executor.connection, type, { ...run.ids, error: { type: 'Bad' } });
  }

  #observe(): void {
    this.#takeOrders();
    const { starts } = this;
    // A reload always leads to a round of dispatching.
    this.#host.reload({});
    this.#takeOrders();
    assert.equal(this.starts, starts, 'a job could start, but the dispatcher slept');
  }

  #takeOrders(): void {
    const host = this.#host;
    const orders = [];
    for (const { connection, runs } of this.#executors)
      while (host.has(connection, 'execute')) orders.push({ ...host.take(connection, 'execute'), runs });
    // The bench numbers executions in the order of their starts.
    orders.sort((a, b) => a.execution_id.localeCompare(b.execution_id, 'en', { numeric: true }));
    for (const { job_id: id, reservation_id, execution_id, args, units, runs } of orders) {
      const plan = this.#plans.get(args.path);
      const run: Run = {
        plan,
        id,
        ids: { reservation_id, execution_id },
        cards: units?.card ?? [],
        stages: [...plan.stages],
        awaited: [],
        failed: [],
        parent: this.#askers.get(id),
        fate: 'wanted',
      };
      this.#checkStart(run);
      runs.push(run);
      this.starts++;
    }
    for (const { connection, runs } of this.#executors) {
      while (host.has(connection, 'cancel_execution')) {
        const { execution_id } = host.take(connection, 'cancel_execution');
        for (const run of runs) if (run.ids.execution_id === execution_id) run.fate = 'cancelled';
      }
    }
  }

  #checkStart({ plan: { path, options }, cards, parent }: Run): void {
    const live = this.#executors.flatMap(({ runs }) => runs);
    assert(parent === undefined || live.includes(parent), `${path} starts after the attempt that has asked for it`);
    // A step may use all that its ancestors were given.
    const lineOf = (run: Run | undefined): Run[] => (run === undefined ? [] : [run, ...lineOf(run.parent)]);
    assert(!this.#succeeded.has(path), `${path} has succeeded, and runs again`);
    assert(!this.#passed.has(path), `${path} runs again, although its parent went past its failure`);
    assert.equal(cards.length, options.uses.card ?? 0, `${path} did not learn its units`);
    for (const other of live.flatMap(lineOf)) {
      assert.notEqual(other.plan.path, path, `two runs of ${path} overlap`);
      if (path.startsWith(other.plan.path)) continue;
      assert(!cards.some((card) => other.cards.includes(card)), `${path} got a unit of ${other.plan.path}`);
      assert(!other.plan.options.exclusive, `${path} runs beside the whole-host job ${other.plan.path}`);
      assert(!options.exclusive || other.plan.stages.length > 0, `${path} does not have the whole host`);
    }
  }

  /** With healthy executors every script must end. With a retry it must succeed, unless it can deadlock. */
  #finishAll(): void {
    const host = this.#host;
    host.reload({ draining: false });
    this.#settle();
    for (const job_id of this.#roots) {
      for (let tries = 0; tries < 2; tries++) {
        host.ask('retry', { job_id });
        this.#settle();
      }
      assert(this.mayDeadlock || host.job(job_id).state === 'completed', 'a retried script has failed');
    }
    assert.deepEqual(host.journal.load().holds, []);
  }

  #settle(): void {
    const host = this.#host;
    this.#observe();
    const hasWork = ({ jobs, holds }): boolean => jobs.length + holds.length > 0;
    for (let idleRounds = 0; hasWork(host.journal.load()); idleRounds++) {
      assert(idleRounds < 40, 'a script never ends');
      const { starts } = this;
      for (const executor of this.#executors) {
        // A new connection shows that unwanted work has ended.
        if (idleRounds > 2) {
          host.disconnect(executor.connection);
          executor.connection = null;
        }
        if (executor.connection === null) {
          this.#connect(executor);
          this.#observe();
        }
        for (const run of [...executor.runs]) {
          const { awaited } = run;
          this.#advance(executor, run);
          // A run that still waits for the same steps has only read their state.
          if (run.awaited !== awaited || !executor.runs.includes(run)) this.#observe();
        }
      }
      // A restarted broker looks for deadlocks only after the resume window.
      if (idleRounds === 20) host.pass(HOUR);
      host.pass(idleRounds > 5 ? 5_000 : 300);
      this.#observe();
      if (this.starts > starts) idleRounds = 0;
    }
  }
}
