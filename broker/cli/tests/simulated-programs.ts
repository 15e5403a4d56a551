/** Simulates a host's processes: the broker, executors with their jobs, and others that only take time to stop. */
import { setTimeout as wait } from 'node:timers/promises';
import type { HostPolicy } from '@reelhost/protocol';
import type { PartPlan } from '../src/config/part.js';
import type { Message, SimulatedBroker } from './simulated-broker.js';

/** The arguments of a job. The job works for `ms`, and then submits and awaits each job of `next` in turn. */
export interface Work {
  readonly ms: number;
  readonly isStep?: boolean;
  readonly next?: readonly (Work & { readonly task: string })[];
}

/** One execution of a job in a simulated executor. */
export interface Run {
  readonly jobId: string;
  readonly task: string;
  readonly ids: Message;
  readonly isStep: boolean;
  /** The id of the job for which this execution waits. */
  awaits?: string;
  /** Whether the broker has asked this execution to stop. */
  isUnwanted?: boolean;
}

/** What a program needs from the simulated host. */
export interface ProgramDependencies {
  readonly broker: SimulatedBroker;
  readonly readPolicy: () => HostPolicy;
  /** Whether a program with this name dies before it connects. */
  readonly isBroken: (name: string) => boolean;
  /** Returns a seeded random integer below `limit`. Each `topic` has its own random number generator. */
  readonly below: (limit: number, topic: string) => number;
  readonly onRun: (program: Program, run: Run) => void;
}

const POLL_EVERY_MS = 100;

/** The suffix of an executor's second task, which is not idempotent. */
export const ONCE = '.once';
/**
 * The options of each job. The timeout is longer than any simulation, so that a job that times out cannot hide a
 * hanging stop.
 */
export const JOB_OPTIONS = { retries: 0, timeout_ms: 86_400_000 };

/** Returns the name of an executor's idempotent task. */
export function taskOf({ knownTasks, executor }: PartPlan): string {
  return knownTasks?.[0] ?? executor.replace('task:', '');
}

export class Program {
  readonly runs = new Set<Run>();
  isAlive = true;
  isTerminated = false;
  #connection: number | undefined;

  constructor(
    readonly plan: PartPlan,
    readonly pid: number,
    private readonly around: ProgramDependencies,
    private readonly onExit: (code: number | null) => void,
  ) {
    void this.#run();
  }

  /** Simulates SIGTERM, which one executor in twelve ignores. */
  terminate(): void {
    if (this.isTerminated) return;
    this.isTerminated = true;
    const { kind, name } = this.plan;
    const ms = this.around.below(kind === 'bridge' ? 3_000 : 600, `stop of ${name}`);
    if (kind !== 'executor' || ms >= 50) setTimeout(() => this.exit(0), ms);
  }

  /** Ends the program. `code` is null for SIGKILL. */
  exit(code: number | null): void {
    if (!this.isAlive) return;
    this.isAlive = false;
    this.runs.clear();
    if (this.plan.kind === 'broker') this.around.broker.die();
    else this.around.broker.disconnect(this.#connection);
    this.onExit(code);
  }

  async #run(): Promise<void> {
    const { broker, below, isBroken, readPolicy } = this.around;
    const { kind, name, executor, resident } = this.plan;
    await wait(20 + below(resident ? 900 : 300, `start of ${name}`));
    if (isBroken(name)) this.exit(1);
    if (!this.isAlive) return;
    if (kind === 'broker') broker.start(readPolicy());
    if (executor !== undefined) await this.#connect();
  }

  async #connect(): Promise<void> {
    const { broker } = this.around;
    const { executor, knownTasks } = this.plan;
    // Wait until the broker runs with a policy that names this executor, because only then does its socket exist.
    while (this.isAlive && !(broker.isUp && executor in broker.policy.executors)) await wait(POLL_EVERY_MS);
    if (!this.isAlive || this.isTerminated) return;
    const runs = [...this.runs];
    const resume = runs.map(({ ids, jobId }) => ({ ...ids, job_id: jobId, state: 'running' }));
    const hello = { mode: 'worker', runtime_id: executor, pid: this.pid, max_concurrency: 2, resume };
    const [connection, greeting] = broker.connect(hello, (message) => this.#receive(message));
    this.#connection = connection;
    for (const [at, run] of runs.entries()) if (!greeting.resume[at].wanted) this.runs.delete(run);
    const task = taskOf(this.plan);
    const tasks = knownTasks ?? [task, task + ONCE];
    broker.request(connection, 'register_tasks', { tasks, declarations: { [task]: { idempotent: true } } });
  }

  #receive({ type, job_id: jobId, task, args, reservation_id, execution_id }: Message): void {
    if (type === 'closed') {
      this.#connection = undefined;
      void this.#connect();
    } else if (type === 'cancel_execution') {
      for (const run of this.runs) run.isUnwanted ||= run.ids.execution_id === execution_id;
    } else if (type === 'execute') {
      const run = { jobId, task, ids: { reservation_id, execution_id }, isStep: args.isStep === true };
      this.runs.add(run);
      this.around.onRun(this, run);
      void this.#work(run, args);
    }
  }

  async #work(run: Run, { ms, next = [] }: Work): Promise<void> {
    await wait(ms);
    for (const [at, { task, isStep, ms }] of next.entries()) {
      if (!(await this.#isOnline(run)) || run.isUnwanted) break;
      const options = { ...JOB_OPTIONS, ...(isStep && { parent: run.jobId, step: `step${at}` }) };
      run.awaits = this.around.broker.ask('enqueue', { task, args: { ms, isStep }, options }).job_id;
      if (run.awaits !== undefined) await this.#untilSettled(run);
    }
    if (!(await this.#isOnline(run))) return;
    this.runs.delete(run);
    this.around.broker.request(this.#connection, 'succeeded', run.ids);
  }

  /** Waits for the job `run.awaits` to end, as a `reelhost` command within a job does. */
  async #untilSettled(run: Run): Promise<void> {
    const { broker } = this.around;
    for (let isSettled = false; !isSettled && (await this.#isOnline(run)) && !run.isUnwanted; ) {
      let isClosed = false;
      const [client] = broker.connect({ within_job: run.jobId }, ({ type }) => {
        isSettled ||= type === 'job_settled';
        isClosed ||= type === 'closed';
      });
      broker.request(client, 'watch', { job_ids: [run.awaits] });
      while (!isSettled && !isClosed && this.runs.has(run) && !run.isUnwanted) await wait(POLL_EVERY_MS);
      broker.disconnect(client);
    }
  }

  /** Waits for a connection to the broker. Returns false if the execution has ended meanwhile. */
  async #isOnline(run: Run): Promise<boolean> {
    while (this.runs.has(run) && this.#connection === undefined) await wait(POLL_EVERY_MS);
    return this.runs.has(run);
  }
}
