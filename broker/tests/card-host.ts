/** The core bench with found cards. It plays `nvidia-smi`, and has an executor for the built-in task `t`. */
import type { ExecutorPolicy, HostPolicy } from '@reelhost/protocol';
import type { GpuReading, SeenProgram } from '../src/core/index.js';
import { ResidentHost } from './resident-host.js';

export const GIB = 1024;
const GPUS = { nvidia_smi: '/usr/bin/nvidia-smi' };

export class CardHost extends ResidentHost {
  /** The programs on each card, by index. */
  programs: Record<number, SeenProgram[]> = {};
  /** The memory in use on each card that no listed program has. */
  unlistedMib: Record<number, number> = {};
  fault: string | null = null;
  /** While this is false, a query stays unanswered. */
  answers = true;
  answered = 0;

  /** @param sizes each card's size in GiB. It reports a little less, as real ones do. */
  constructor(
    public sizes: readonly (number | null)[] = [24, 24],
    residents: Record<string, ExecutorPolicy> = {},
    policy: HostPolicy = {},
  ) {
    super(residents, { gpus: GPUS, executors: { 'task:t': {} }, ...policy });
    this.executor('t', { max_concurrency: 16 });
  }

  /** Answers the pending query, if there is one. */
  answer(): void {
    if (!this.answers || this.gpuQueries.splice(0).length === 0) return;
    this.answered++;
    this.readGpus(this.#reading());
  }

  override started(): string[] {
    this.answer();
    return super.started();
  }

  /** Lets whole seconds pass, and returns the jobs that start meanwhile. */
  wait(seconds: number): string[] {
    return Array.from({ length: seconds }, () => {
      this.pass(1_000);
      return this.started();
    }).flat();
  }

  use(uses: Record<string, number> = { gpu: 1 }, options = {}, task = 't'): string {
    const id = this.submit(task, { uses, timeout_ms: 600_000, ...options });
    this.started();
    return id;
  }

  /** The cards of each job, or `-` if it has none. */
  where(...ids: string[]): string {
    return ids.map((id) => this.job(id).units?.gpu.join() ?? '-').join(' ');
  }

  why(id: string): string {
    return this.job(id).waiting?.message;
  }

  /** Adds a program. By default it is nobody's. */
  allocate(card: number, gib: number, program: Partial<SeenProgram> = {}): void {
    const pid = program.pid ?? 4_000 + Object.values(this.programs).flat().length;
    const whole = { pid, name: '/usr/bin/python3', mib: gib * GIB, lineage: [pid, 1], jobId: null, ...program };
    this.programs[card] = [...(this.programs[card] ?? []), whole];
  }

  hold(more = {}): string {
    this.alive.add(7);
    return this.ask('hold', { hold_id: 'h', name: 'relay', uses: ['gpu'], timeout_ms: 60_000, pid: 7, ...more }).state;
  }

  #reading(): GpuReading {
    if (this.fault !== null) return { kind: 'failed', cause: this.fault };
    const cards = this.sizes.map((gib, at) => {
      const programs = this.programs[at] ?? [];
      const usedMib = programs.reduce((sum, { mib }) => sum + (mib ?? 0), this.unlistedMib[at] ?? 1);
      const sizes = gib === null ? { totalMib: null, usedMib: null } : { totalMib: gib * GIB - 12, usedMib };
      return { index: String(at), name: 'NVIDIA GeForce RTX 4090', ...sizes, programs };
    });
    return { kind: 'answered', cards, whyNone: 'nvidia-smi lists none' };
  }
}
