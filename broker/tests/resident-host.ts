/** The core bench with a supervisor for resident executors, each of which serves the task of its name. */
import type { ExecutorPolicy, HostPolicy } from '@reelhost/protocol';
import { SharedHost } from './shared-host.js';

export interface LoadView {
  readonly executor: string;
  readonly start_id: string;
  readonly state: string;
  readonly units: Readonly<Record<string, string[]>>;
}

export class ResidentHost extends SharedHost {
  readonly #connections = new Map<string, number>();
  #ids = 0;

  constructor(residents: Record<string, ExecutorPolicy>, policy: HostPolicy = { units: { gpu: ['0'] } }) {
    // The window is longer than a test, so the documented bounds on a job's hold never apply.
    super({ resumeWindowMs: 200_000 }, policy);
    for (const [name, rules] of Object.entries(residents))
      this.setRules(name, { uses: ['gpu'], resident_id: this.newId(), start_id: this.newId(), ...rules });
  }

  get loads(): LoadView[] {
    return this.ask('inspect', { what: 'resources' }).data.loads ?? [];
  }

  /** Such as `a loading`. */
  get states(): string {
    return this.loads.map(({ executor, state }) => `${executor} ${state}`).join();
  }

  newId(): string {
    return `id-${++this.#ids}`;
  }

  setRules(name: string, rules: ExecutorPolicy): void {
    const { executors } = this.policy;
    this.reload({ executors: { ...executors, [name]: { ...executors?.[name], ...rules } } });
  }

  /** Its process takes a second to load, and then runs for another. Returns the jobs that start. */
  load(name: string, slots = 1): string[] {
    this.pass(1_000);
    this.#connections.set(name, this.executor(name, { max_concurrency: slots }, { sessions: 'host' }));
    this.pass(1_000);
    return this.started();
  }

  /** Its process registers one more task. Returns the jobs that start. */
  register(name: string, task: string): string[] {
    this.request(this.#connections.get(name) ?? 0, 'register_tasks', { tasks: [task] });
    return this.started();
  }

  /** Its process and programs are gone. Returns the jobs that start. */
  exit(name: string, rules: ExecutorPolicy = {}): string[] {
    this.disconnect(this.#connections.get(name) ?? 0);
    this.setRules(name, { start_id: this.newId(), ...rules });
    return this.started();
  }

  /** Plays the supervisor and the executors until nothing is left to do. Returns the executors that have loaded. */
  workOff(running: readonly string[] = []): string[] {
    const loaded: string[] = [];
    for (const jobs = [...running, ...this.started()]; ; ) {
      const change = this.loads.find(({ state }) => state !== 'loaded');
      const job = change === undefined ? jobs.shift() : undefined;
      if (change?.state === 'loading') {
        loaded.push(change.executor);
        jobs.push(...this.load(change.executor));
      } else if (change !== undefined) jobs.push(...this.exit(change.executor));
      else if (job === undefined) return loaded;
      else {
        this.pass(1_000);
        jobs.push(...this.finish(job));
      }
    }
  }

  pause(isPaused: boolean): void {
    this.paused = isPaused;
    this.reload({});
  }
}
