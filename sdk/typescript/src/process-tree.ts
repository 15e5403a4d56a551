/**
 * Finds and signals the processes of a program: its process group, and all with its marker in their environment. Without
 * a /proc of this PID namespace, only signals to the group work.
 */
import { readdirSync, readFileSync, readlinkSync } from 'node:fs';
import { setTimeout as wait } from 'node:timers/promises';

const POLL_INTERVAL_MS = 50;
const KILL_WITHIN_MS = 4_000;
const MAX_NAMES_SHOWN = 10;

interface Member {
  readonly pid: number;
  readonly group: number;
  readonly name: string;
}

export class ProcessTree {
  readonly #group: number;
  readonly #marker: string | undefined;

  /** Without a marker, a process that leaves the group no longer belongs to the tree. */
  constructor(group: number, marker: string | undefined) {
    this.#group = group;
    this.#marker = marker;
  }

  /** Sends each process the signal once. Returns the pids that it found. */
  send(signal: NodeJS.Signals): number[] {
    const members = this.#members();
    const outsiders = members.filter(({ group }) => group !== this.#group).map(({ pid }) => pid);
    for (const pid of [-this.#group, ...outsiders]) orElse(() => process.kill(pid, signal), false);
    return members.map(({ pid }) => pid);
  }

  /** Polls until no process is left or `isOver`. Resolves with the names of those that still run. */
  async wait(isOver: () => boolean): Promise<string[]> {
    for (let wasEmpty = false; ; await wait(wasEmpty ? 1 : POLL_INTERVAL_MS)) {
      const names = [...new Set(this.#members().map(({ name }) => name))];
      // One scan is not enough: a process has no environment for a moment while it starts a program.
      if (names.length === 0 ? wasEmpty : isOver()) return names.slice(0, MAX_NAMES_SHOWN);
      wasEmpty = names.length === 0;
    }
  }

  /** Sends SIGKILL until all processes are gone, for some seconds at most. */
  async kill(): Promise<void> {
    const until = performance.now() + KILL_WITHIN_MS;
    for (let dying = this.send('SIGKILL'); dying.length > 0 && performance.now() < until; ) {
      await wait(POLL_INTERVAL_MS);
      // A dying process has no environment any more, but may still hold a GPU.
      dying = [...new Set([...dying.filter(living), ...this.send('SIGKILL')])];
    }
  }

  #members(): Member[] {
    if (orElse(() => readlinkSync('/proc/self'), '') !== String(process.pid)) return [];
    const all = orElse(() => readdirSync('/proc'), []).flatMap((name) => (Number(name) > 1 && living(+name)) || []);
    return all.filter(({ pid, group }) => group === this.#group || this.#hasMarker(pid));
  }

  #hasMarker(pid: number): boolean {
    return this.#marker !== undefined && read(pid, 'environ').includes(`REELHOST_OWNER=${this.#marker}`);
  }
}

function living(pid: number): Member | undefined {
  const stat = read(pid, 'stat');
  const end = stat.lastIndexOf(')');
  const [state, , group] = stat.slice(end + 2).split(' ');
  if (stat === '' || state === 'Z' || state === 'X') return undefined;
  return { pid, group: Number(group), name: stat.slice(stat.indexOf('(') + 1, end) };
}

/** Empty if the process has ended or belongs to another user. */
function read(pid: number, file: string): string {
  return orElse(() => readFileSync(`/proc/${pid}/${file}`, 'utf8'), '');
}

function orElse<T>(ask: () => T, otherwise: T): T {
  try {
    return ask();
  } catch {
    return otherwise;
  }
}
