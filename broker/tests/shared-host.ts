/** The core bench in terms of job ids, for tests about which job starts when. */
import type { HostPolicy } from '@reelhost/protocol';
import { CoreBench, type Sent } from './core-bench.js';

type Fields = Record<string, unknown>;

export class SharedHost extends CoreBench {
  /** The latest execution of each job that {@link started} has returned. */
  readonly runs = new Map<string, { readonly connection: number; readonly ids: Fields }>();
  #producer = 0;
  #pids = 100;

  get producer(): number {
    if (!this.sent.has(this.#producer)) this.#producer = this.client();
    return this.#producer;
  }

  ask(type: string, fields: Fields = {}): Sent {
    return this.request(this.producer, type, fields);
  }

  submit(task: string, options: Fields = {}, more: Fields = {}): string {
    return this.enqueue(this.producer, task, options, more);
  }

  job(id: string): Fields {
    return this.ask('inspect', { what: 'job', id })['data'] as Fields;
  }

  /** A living process that serves one idempotent task and is named after it. */
  executor(task: string, hello: Fields = {}, declaration: Fields = {}): number {
    const fields = { runtime_id: task, max_concurrency: 8, pid: ++this.#pids, ...hello };
    this.alive.add(fields.pid);
    return this.worker([task], fields, { [task]: { idempotent: true, ...declaration } });
  }

  reload(change: HostPolicy): void {
    this.policy = { ...this.policy, ...change };
    this.ask('reload_policy');
  }

  /** The jobs that have started since the last call. */
  started(): string[] {
    const jobs: string[] = [];
    for (const connection of this.sent.keys()) {
      while (this.has(connection, 'execute')) {
        const { job_id, reservation_id, execution_id } = this.take(connection, 'execute');
        this.runs.set(job_id as string, { connection, ids: { reservation_id, execution_id } });
        jobs.push(job_id as string);
      }
    }
    return jobs;
  }

  /** Reports the end of a job, and returns the jobs that start because of it. */
  finish(id: string, type = 'succeeded', fields: Fields = {}): string[] {
    const run = this.runs.get(id);
    if (run === undefined) throw new Error(`job ${id} has not started`);
    this.request(run.connection, type, { ...run.ids, ...fields });
    return this.started();
  }
}
