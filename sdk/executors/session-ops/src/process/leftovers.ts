/** The processes that a program leaves behind: proves cheaply that there are none, or gives them time to finish. */
import { existsSync, readFileSync } from 'node:fs';
import { setTimeout as wait } from 'node:timers/promises';
import { readProcess } from '@reelhost/daemon/platform';
import { isProcOurs, kill } from './marker.js';
import { livingMembers, type ProcessTree } from './process-tree.js';

export interface LeftoverGrace {
  readonly graceMs: number;
  /** The grace does not run out while the tree is suspended. */
  isHeld(): boolean;
  /** Called each time that a process is found. */
  readonly onFound?: () => void;
  /** Called just before the processes that have outlasted the grace get their first signal. */
  readonly onOverdue?: () => void;
}

/** Far fewer than it takes for the pids to wrap around. */
const MAX_FORKS = 200;
const MAX_ROUNDS = 3;
const FIRST_LOOK_MS = 2;
const LOOK_EVERY_MS = 100;

/** How many processes and threads this host has started; NaN where that is unknown. */
export function countForks(): number {
  return Number(/^processes (\d+)$/m.exec(read('/proc/stat') ?? '')?.[1]);
}

/** The pid of the newest process or thread; NaN where that is unknown. */
export function lastPid(): number {
  return Number.parseInt(read('/proc/sys/kernel/ns_last_pid') ?? '', 10);
}

/**
 * Whether a program that has exited has certainly left nothing. Linux gives out pids in order, so after a short run only
 * the few since the leader's need a look, and not every process of the host. False in any doubt.
 * @param forksBefore {@link countForks} before the program started
 */
export function hasLeftNothing({ leader, marker, seen }: ProcessTree, forksBefore: number): boolean {
  if (leader === undefined || seen !== undefined || kill(-leader, 0) || !isProcOurs()) return false;
  // A process may fork and exit during a look, so this goes on until no pid is new.
  for (let round = 0, checked = leader; round < MAX_ROUNDS; round += 1) {
    const last = lastPid();
    if (last === checked) {
      const forks = countForks() - forksBefore;
      return forks > 0 && forks <= MAX_FORKS;
    }
    if (!(last > checked && last - leader <= MAX_FORKS)) return false;
    while (checked < last) if (mayCarry(++checked, marker)) return false;
  }
  return false;
}

/** A process has an empty environment for a moment while it starts a program. */
function mayCarry(pid: number, marker: string): boolean {
  const environment = existsSync(`/proc/${pid}`) ? read(`/proc/${pid}/environ`) : undefined;
  return environment === '' || environment?.includes(marker) === true;
}

/** Waits until the tree is empty or the grace is over. @returns the names of the processes that are left */
export async function awaitLeftovers(
  tree: ProcessTree,
  { graceMs, isHeld, onFound }: LeftoverGrace,
): Promise<string[]> {
  let leftMs = graceMs;
  let wasEmpty = false;
  for (let pauseMs = FIRST_LOOK_MS; ; pauseMs = Math.min(2 * pauseMs, LOOK_EVERY_MS)) {
    const lookedAt = performance.now();
    // Once its group is empty, the leader's pid may go to any process.
    if (tree.leader !== undefined && !kill(-tree.leader, 0)) delete tree.leader;
    const members = livingOrGroup(tree);
    if (members.length > 0) onFound?.();
    if (members.length === 0 && wasEmpty) return [];
    if (members.length > 0 && leftMs <= 0) return members.flatMap(nameOf);
    wasEmpty = members.length === 0;
    await wait(wasEmpty ? FIRST_LOOK_MS : pauseMs);
    if (!isHeld()) leftMs -= performance.now() - lookedAt;
  }
}

/** Where processes cannot be listed, the group stands for its members, as a negative pid. */
function livingOrGroup(tree: ProcessTree): number[] {
  const members = livingMembers(tree);
  if (members.length > 0 || tree.leader === undefined) return members;
  const isListed = isProcOurs() && readProcess(process.pid) !== null;
  return isListed ? [] : [-tree.leader];
}

function nameOf(pid: number): string | [] {
  return pid < 0 ? `process group ${-pid}` : (readProcess(pid)?.name ?? []);
}

function read(path: string): string | undefined {
  try {
    return readFileSync(path, 'utf8');
  } catch {
    return undefined;
  }
}
