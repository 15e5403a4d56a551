/** The core bench with a resource `gpu` whose units have shares, and an executor for the task `t`. */
import type { ExecutorPolicy } from '@reelhost/protocol';
import type { UnitShares } from '@reelhost/protocol/internal';
import { ResidentHost } from './resident-host.js';

export const TWO_EACH = ['0', '0', '1', '1'];

export class ShareHost extends ResidentHost {
  constructor(gpu: UnitShares = TWO_EACH, residents: Record<string, ExecutorPolicy> = {}, slots = 16) {
    super(residents, { units: { gpu } });
    this.executor('t', { max_concurrency: slots });
    this.workOff();
  }

  use(gpu = 1, options = {}, task = 't'): string {
    return this.submit(task, { uses: { gpu }, timeout_ms: 600_000, ...options });
  }

  /** Submits a job for each count, and returns their ids. */
  fill(...counts: number[]): string[] {
    const ids = counts.map((count) => this.use(count));
    this.started();
    return ids;
  }

  /** The units of each job, or `-` if it has none. */
  where(...ids: string[]): string {
    return ids.map((id) => this.job(id).units?.gpu.join() ?? '-').join(' ');
  }

  /** A program of the running job `script` waits for the job `id`. Returns its connection. */
  waitIn(script: string, id: string): number {
    const client = this.client({ within_job: script });
    this.request(client, 'watch', { job_ids: [id] });
    return client;
  }

  hold(unit: string, more = {}): string {
    this.alive.add(7);
    const fields = { hold_id: 'h', name: 'relay', uses: ['gpu'], units: { gpu: [unit] }, timeout_ms: 60_000, pid: 7 };
    return this.ask('hold', { ...fields, ...more }).state;
  }
}
