/**
 * Tracks the supervisor's side of a resident executor's hold. Each process has a start id, and the broker holds its
 * resources for as long as the policy names that id. So the id changes only when the process and its programs are gone.
 */

import { randomUUID } from 'node:crypto';
import { realpathSync } from 'node:fs';
import { setTimeout as wait } from 'node:timers/promises';
import { isDeepStrictEqual } from 'node:util';
import { namesGpuUnits, withCards } from '@reelhost/daemon/gpus/cuda-variables';
import { processesWithVariable } from '@reelhost/daemon/platform/environments';
import { processTable } from '@reelhost/daemon/platform/processes';
import { parseVariable } from '@reelhost/daemon/tasks/command-task';
import { readJobPlaceholder } from '@reelhost/daemon/tasks/job-placeholders';
import type { ResourcesView } from '@reelhost/protocol';
import { digestOf } from '../../config/config-source.js';
import { PARENT_PIPE_VARIABLE } from '../../config/parent-pipe.js';
import type { PartPlan, PartView } from '../../config/part.js';
import { type PartState, startsWhenNeeded } from '../../core/supervisor/supervision.js';
import { signal } from './signals.js';

export type LoadView = NonNullable<ResourcesView['loads']>[number];

/** Explains that an executor was killed because it had not loaded within `limitMs`. */
export function overdueText(limitMs: number): string {
  const sec = limitMs / 1_000;
  const next = `its next start gets more time if its timeout_sec is above ${sec}`;
  return `it registered no task within ${sec} s; ${next}; if it should load sooner, check that it connects to $TAY_SOCKET_PATH`;
}

/** Marks a resident executor's process. Its programs inherit the variable, even those that leave its process group. */
export const MARK_VARIABLE = 'REELHOST_RESIDENT';
const POLL_MS = 50;

export class ResidentProcess {
  readonly #id = randomUUID();
  readonly #host: string;
  startId: string = randomUUID();
  /** The resource units of the executor's hold. */
  units: LoadView['units'] = {};
  /** Set if those of `gpu` are NVIDIA cards. */
  cards: LoadView['cards'];
  /** The limit on loading time, if the current process is being killed for exceeding it. */
  overdueMs: number | undefined;
  /** The `overdueMs` of the last process that has exited, until another one has loaded. */
  lastOverdueMs: number | undefined;

  constructor(stateDir: string) {
    this.#host = hostMark(stateDir);
  }

  /**
   * Returns the executor's ids for the policy. The start id is left out while the executor may not start, such as
   * during a backoff, so that the broker gives it no hold.
   */
  idsIn(state: PartState): NonNullable<PartView['ids']> {
    const mayRun = startsWhenNeeded(state) || !['waiting', 'failed', 'stopped'].includes(state.phase);
    return { resident_id: this.#id, start_id: mayRun ? this.startId : undefined };
  }

  /** Whether the broker still has the hold with which the executor's process has started. */
  isHeldBy(loads: readonly LoadView[]): boolean {
    return loads.some(({ start_id, units }) => start_id === this.startId && isDeepStrictEqual(units, this.units));
  }

  /** Returns the plan for the next process, with the hold's units in its placeholders, and with the marker variable. */
  fill(plan: PartPlan): PartPlan {
    const unitsOf = (name: string): string => {
      const found = readJobPlaceholder(name);
      return (found?.kind === 'uses' && this.units[found.resource]?.join(',')) || `{${name}}`;
    };
    const filled = (template: string): string =>
      parseVariable(template)
        .map((piece) => (typeof piece === 'string' ? piece : unitsOf(piece.name)))
        .join('');
    const env = Object.fromEntries(Object.entries(plan.env).map(([name, value]) => [name, filled(value)]));
    const namesCards = namesGpuUnits([...plan.args, ...Object.values(plan.env)]);
    const withGpus = withCards(env, this, { variables: plan.chosenVariables ?? [], namesCards });
    return { ...plan, args: plan.args.map(filled), env: { ...withGpus, [MARK_VARIABLE]: this.#host + this.startId } };
  }

  /** Kills the programs that the executor's process `pid` has left behind, and waits until they are gone. */
  endPrograms(pid: number | undefined): Promise<void> {
    return endMarked(this.#host + this.startId, pid);
  }

  /** Call it when the executor's process and programs are gone. */
  noteExit(): void {
    this.lastOverdueMs = this.overdueMs;
    this.overdueMs = undefined;
    this.giveUpHold();
  }

  giveUpHold(): void {
    this.startId = randomUUID();
  }
}

/**
 * Kills the resident executors and programs that a killed supervisor has left. Call it before the first policy is
 * written, because that ends their holds.
 */
export function endLeftResidents(stateDir: string): Promise<void> {
  return endMarked(hostMark(stateDir));
}

function hostMark(stateDir: string): string {
  return `${digestOf(realpathSync(stateDir)).slice(0, 16)}:`;
}

/**
 * Lists the process groups that marked processes lead, except those that contain this or another host. Another host is
 * recognised as the parent of processes with `PARENT_PIPE_VARIABLE`.
 */
function groupsLedBy(marked: readonly number[], table: ReturnType<typeof processTable>): number[] {
  const leaders = marked.filter((pid) => table.get(pid)?.group === pid);
  if (leaders.length === 0) return [];
  const parts = processesWithVariable(PARENT_PIPE_VARIABLE, '1').filter(({ pid }) => !marked.includes(pid));
  const hosts = [process.pid, ...parts.flatMap(({ pid }) => table.get(pid)?.parent ?? [])];
  return leaders.filter((leader) => !hosts.some((host) => table.get(host)?.group === leader));
}

async function endMarked(mark: string, group?: number): Promise<void> {
  // Remember each process by its pid and start time, because a dying process stops showing the marker variable before
  // it has closed its devices.
  const seen = new Map<number, string>();
  // Also kill the groups that marked processes lead, because a child that calls `setproctitle` overwrites its
  // environment, and so no longer shows the marker variable.
  const groups = new Set(group === undefined ? [] : [group]);
  for (; ; await wait(POLL_MS)) {
    const marked = processesWithVariable(MARK_VARIABLE, mark).map(({ pid }) => pid);
    if (marked.length + seen.size === 0 && group === undefined) return;
    const table = processTable();
    for (const id of groupsLedBy(marked, table)) groups.add(id);
    const left = [...table].filter(
      ([pid, each]) =>
        // Spare this process, which has inherited the marker if an executor's program has started it.
        pid !== process.pid &&
        (each.isAlive || each.threads > 1) &&
        (marked.includes(pid) || groups.has(each.group) || seen.get(pid) === each.start),
    );
    if (left.length === 0) return;
    // Forget an empty group, because another process may get its id.
    for (const id of groups) if (!left.some(([, each]) => each.group === id)) groups.delete(id);
    for (const [pid, { start }] of left) {
      seen.set(pid, start);
      signal(pid, 'SIGKILL');
    }
  }
}
