/**
 * Divides a card's used memory between the host's work and other programs.
 *
 * A process is ours if it belongs to a running job or descends from an executor. A holder without such a process is
 * unidentified: it has not allocated yet, or it runs in a container. Memory that appears meanwhile counts as that
 * holder's, up to its size. Memory that was foreign before stays so, or a slow starter would hide a notebook.
 */
import { type ListedCard, MIB_PER_GIB } from '@reelhost/daemon/gpus/listing';
import { GPU } from '@reelhost/protocol/internal';
import type { Card, ForeignMemory, SeenProgram } from '../model/gpus.js';
import { NO_JOB } from '../model/hold.js';
import type { StoredExecution } from '../model/job.js';
import { sharesOf } from '../model/needs.js';
import { type CardHolder, cardHolders } from '../sharing/card-holders.js';
import type { Core } from '../state.js';

type Listed = ListedCard<SeenProgram>;

const sum = (sizes: readonly (number | null)[]): number => sizes.reduce<number>((all, mib) => all + (mib ?? 0), 0);
const sizeOf = (programs: readonly { readonly mib: number | null }[]): number => sum(programs.map(({ mib }) => mib));

/** Attributes the programs of one reading. */
export class Attribution {
  /** The running work by execution id, including that of ended jobs which is still stopping. */
  readonly #runs = new Map<string, { readonly jobId: string; readonly run: StoredExecution }>();
  /** The name of each executor, by its pid. */
  readonly #executors = new Map<number, string | null>();
  readonly #holders: readonly CardHolder[];

  constructor(private readonly core: Core) {
    for (const [id, { jobId, run }] of core.holds) if (jobId !== NO_JOB) this.#runs.set(id, { jobId, run });
    for (const [id, run] of core.executions) this.#runs.set(id, { jobId: run.job.id, run });
    for (const { run } of this.#runs.values()) if (run.pid !== null) this.#executors.set(run.pid, run.terms.name);
    for (const { pid, mode, name } of core.peers.values())
      if (pid !== null && mode !== 'client') this.#executors.set(pid, name);
    this.#holders = cardHolders(core).filter(({ hold }) => hold?.jobId !== NO_JOB);
  }

  cardOf({ programs, ...card }: Listed, hidesPrograms: boolean): Card {
    const sized = programs.filter(({ mib }) => mib !== null);
    const isIdentified = ({ key, hold, resident }: CardHolder): boolean =>
      sized.some((program) =>
        resident === undefined
          ? this.#runsOf(program).includes(key) || (hold !== undefined && this.#isOfExecutor(program, hold.run))
          : this.#executors.get(this.#executorOf(program) ?? 0) === resident,
      );
    const unidentified = this.#holders.filter((holder) => holder.shares.has(card.index) && !isIdentified(holder));
    const allowedMib = MIB_PER_GIB * sum(unidentified.map(({ shares }) => shares.get(card.index) ?? 0));
    return {
      ...card,
      foreign: this.#foreignOf({ ...card, programs }, allowedMib),
      unidentified: new Set(unidentified.map(({ key }) => key)),
      executors: new Set(sized.flatMap((program) => this.#executorOf(program) ?? [])),
      isOpaque: hidesPrograms || programs.some(({ mib, lineage }) => mib === null || lineage.length === 0),
    };
  }

  /**
   * The memory of each running execution that holds a card, with that of its steps. An executor's own process counts
   * for a job only while no other job of that executor holds the card.
   */
  memoryByExecution(cards: readonly Listed[]): Map<string, number> {
    const used = new Map<string, number>();
    for (const { index, programs } of cards) {
      const here = [...this.#runs].filter(([, { run }]) => sharesOf(run.terms.units, GPU).has(index));
      for (const program of programs) {
        const served = here.filter(([, { run }]) => this.#isOfExecutor(program, run)).map(([id]) => id);
        const owners = served.length === 1 ? this.#withParents(served) : this.#runsOf(program);
        for (const id of owners) used.set(id, (used.get(id) ?? 0) + (program.mib ?? 0));
      }
    }
    return used;
  }

  /** @param allowedMib what the card's unidentified holders have declared */
  #foreignOf({ index, usedMib, programs }: Listed, allowedMib: number): ForeignMemory {
    const before = this.core.gpus.cards?.get(index)?.foreign;
    const others = programs.filter((each) => this.#runsOf(each).length === 0 && this.#executorOf(each) === undefined);
    const unlistedMib = Math.max(0, (usedMib ?? 0) - sizeOf(programs));
    const wasForeign = ({ pid }: SeenProgram): boolean => before?.programs.some((old) => old.pid === pid) === true;
    const lasting = allowedMib === 0 ? others : others.filter(wasForeign);
    const lastingUnlistedMib = allowedMib === 0 ? unlistedMib : Math.min(unlistedMib, before?.unlistedMib ?? 0);
    const lastingMib = sizeOf(lasting) + lastingUnlistedMib;
    const assumedMib = Math.min(allowedMib, sizeOf(others) + unlistedMib - lastingMib);
    return {
      mib: sizeOf(others) + unlistedMib - assumedMib,
      lastingMib,
      assumedMib,
      programs: lasting.map(({ pid, name, mib }) => ({ pid, name, mib })).sort((a, b) => (b.mib ?? 0) - (a.mib ?? 0)),
      unlistedMib: lastingUnlistedMib,
    };
  }

  /** The executions of the program's job, and those of which that job is a step. */
  #runsOf({ jobId }: SeenProgram): string[] {
    return this.#withParents([...this.#runs].flatMap(([id, each]) => (each.jobId === jobId ? id : [])));
  }

  #withParents(ids: readonly string[]): string[] {
    const all = new Set(ids);
    for (const id of all) {
      const parent = this.#runs.get(id)?.run.terms.parent;
      if (parent !== undefined && this.#runs.has(parent)) all.add(parent);
    }
    return [...all];
  }

  #executorOf({ lineage }: SeenProgram): number | undefined {
    return lineage.find((pid) => this.#executors.has(pid));
  }

  /** Whether the program is of the run's executor, and of no job in particular. */
  #isOfExecutor(program: SeenProgram, { pid }: StoredExecution): boolean {
    return pid === this.#executorOf(program) && this.#runsOf(program).length === 0;
  }
}
