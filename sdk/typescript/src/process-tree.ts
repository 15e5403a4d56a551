/**
 * Finds and signals the processes of a program: its process group, and every process that has the program's marker
 * (`REELHOST_OWNER`) in its environment. Where processes cannot be listed, only the process group is used.
 */
import { setTimeout as wait } from 'node:timers/promises';
import { type ListedProcess, listProcesses, orElse } from './process-list.js';

const POLL_INTERVAL_MS = 50;
const KILL_WITHIN_MS = 4_000;
const MAX_NAMES_SHOWN = 10;

export class ProcessTree {
  readonly #group: number;
  readonly #marker: string;
  readonly #keepDaemons: boolean;
  /**
   * The program's process group, and the groups of the descendants that have been signalled. Those are remembered
   * because a signal may end their parents first, after which they would look like daemons.
   */
  readonly #ownGroups: Set<number>;

  /**
   * @param group the program's process group, whose leader must also lead a Unix session
   * @param keepDaemons if true, a process outside the group belongs to the tree only if it descends from the group and
   * is still in that session
   */
  constructor(group: number, marker: string, keepDaemons = false) {
    this.#group = group;
    this.#marker = marker;
    this.#keepDaemons = keepDaemons;
    this.#ownGroups = new Set([group]);
  }

  /** Sends each process the signal once. Returns the pids that it found. */
  send(signal: NodeJS.Signals): number[] {
    const members = this.#members();
    for (const { group } of members) this.#ownGroups.add(group);
    const outsiders = members.filter(({ group }) => group !== this.#group).map(({ pid }) => pid);
    for (const pid of [-this.#group, ...outsiders]) orElse(() => process.kill(pid, signal), false);
    return members.map(({ pid }) => pid);
  }

  /** Polls until no process is left or `isOver`. Resolves with the names of those that still run. */
  async wait(isOver: () => boolean): Promise<string[]> {
    for (let wasEmpty = false; ; await wait(wasEmpty ? 1 : POLL_INTERVAL_MS)) {
      const names = [...new Set(this.#members().map(({ name }) => name))];
      // Require two empty scans in a row, because one scan can miss a process: during its `exec`, its environment, and
      // so its marker, is briefly unreadable.
      if (names.length === 0 ? wasEmpty : isOver()) return names.slice(0, MAX_NAMES_SHOWN);
      wasEmpty = names.length === 0;
    }
  }

  /** Sends SIGKILL until all processes are gone, for some seconds at most. */
  async kill(): Promise<void> {
    const until = performance.now() + KILL_WITHIN_MS;
    for (let dying = this.send('SIGKILL'); dying.length > 0 && performance.now() < until; ) {
      await wait(POLL_INTERVAL_MS);
      // Track killed processes by pid, because a dying process may still hold a GPU after it has lost its environment,
      // and with it the marker by which `send` finds it.
      const living = new Set(listProcesses()?.map(({ pid }) => pid));
      dying = [...new Set([...dying.filter((pid) => living.has(pid)), ...this.send('SIGKILL')])];
    }
  }

  #members(): ListedProcess[] {
    const all = listProcesses() ?? this.#wholeGroup();
    const marked = all.filter(
      ({ group, hasVariable }) => group === this.#group || hasVariable(`REELHOST_OWNER=${this.#marker}`),
    );
    return this.#keepDaemons ? marked.filter((listed) => this.#isStep(listed, all)) : marked;
  }

  /**
   * Whether a process descends from the program's process group and is still in its Unix session, like a command under
   * `timeout`. False for a daemon, which has another session or is an orphan.
   */
  #isStep({ group, session = this.#group, parent }: ListedProcess, all: readonly ListedProcess[]): boolean {
    if (session !== this.#group) return false;
    if (this.#ownGroups.has(group)) return true;
    const above = all.find(({ pid }) => pid === parent && pid > 1);
    return above !== undefined && this.#isStep(above, all);
  }

  #wholeGroup(): ListedProcess[] {
    const group = this.#group;
    // Treat any error as an empty group, because macOS fails with EPERM if the group has only zombies.
    if (!orElse(() => process.kill(-group, 0), false)) return [];
    return [{ pid: -group, group, name: `process group ${group}`, hasVariable: () => false }];
  }
}
