/** Asks `nvidia-smi` when the core wants a reading, and adds what `/proc` says about each listed program. */
import type { GpuQuery, ListedProgram } from '@reelhost/daemon/gpus/listing';
import { NvidiaSmi } from '@reelhost/daemon/gpus/nvidia-smi';
import { processesWithVariable } from '@reelhost/daemon/platform/environments';
import { lineageOf } from '@reelhost/daemon/platform/proc-file';
import { isWsl } from '@reelhost/daemon/platform/wsl';
import type { GpuReading, SeenProgram } from '../core/index.js';

export class GpuReader {
  readonly #smi = new NvidiaSmi();

  /** It never rejects. */
  async read(query: GpuQuery): Promise<GpuReading> {
    const listing = await this.#smi.list(query);
    if (listing.kind === 'failed') return listing;
    const cards = listing.cards.map((card) => ({ ...card, programs: card.programs.map(seen) }));
    return { ...listing, cards, hidesPrograms: isWsl() };
  }

  close(): void {
    this.#smi.close();
  }
}

function seen(program: ListedProgram): SeenProgram {
  const lineage = lineageOf(program.pid);
  // A program that sets its title overwrites its own environment, but not that of its ancestors.
  const [marked] = processesWithVariable('REELHOST_JOB_ID', '', lineage);
  return { ...program, lineage, jobId: marked?.value ?? null };
}
