/**
 * Handles the processes that a program leaves behind: proves cheaply that there are none, or gives them time to finish.
 */

import { existsSync, readFileSync } from 'node:fs';
import { setTimeout as wait } from 'node:timers/promises';
import { backoffMs } from '@reelhost/daemon/backoff';
import { readProcess } from '@reelhost/daemon/platform/processes';
import { isProcOurs, kill } from './marker.js';
import { livingMembers, type ProcessTree } from './process-tree.js';

export interface LeftoverGrace {
  /** It is read at each poll, so it may change during the wait. */
  readonly graceMs: number;
  /** The time from SIGTERM to SIGKILL for the processes that have outlasted the grace period. */
  readonly killAfterMs?: number;
  /** Whether the tree is suspended, in which case the grace period does not run. */
  isHeld(): boolean;
  /** Called at each poll that finds a process. */
  readonly onFound?: () => void;
  /** Called just before the processes that have outlasted the grace get their first signal. */
  readonly onOverdue?: () => void;
}

/**
 * {@link hasLeftNothing} returns false if the host has started more than this many processes and threads since the
 * program began. That function assumes that later processes have higher pids, which holds until the pids wrap around.
 * The limit is far below the number of forks that it takes to cycle through all pids.
 */
const MAX_FORKS = 200;
const MAX_ROUNDS = 3;
const POLL = { firstMs: 2, maxMs: 100 };

/** How many processes and threads this host has started; NaN where that is unknown. */
export function countForks(): number {
  return Number(/^processes (\d+)$/m.exec(read('/proc/stat') ?? '')?.[1]);
}

/** The pid of the newest process or thread; NaN where that is unknown. */
export function lastPid(): number {
  return Number.parseInt(read('/proc/sys/kernel/ns_last_pid') ?? '', 10);
}

/**
 * Returns true if an exited program has certainly left no process behind, and false in any doubt. Linux assigns pids in
 * order, so after a short run only the few pids after the program's own need a check.
 * @param forksBefore the result of {@link countForks} before the program started
 */
export function hasLeftNothing({ leader, marker, seen }: ProcessTree, forksBefore: number): boolean {
  if (leader === undefined || seen !== undefined || kill(-leader, 0) || !isProcOurs()) return false;
  // A process may fork and exit during a check, so repeat until no pid is new.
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

/**
 * Whether a process may carry the marker. An empty environment counts, because a process briefly has one during exec.
 */
function mayCarry(pid: number, marker: string): boolean {
  const environment = existsSync(`/proc/${pid}`) ? read(`/proc/${pid}/environ`) : undefined;
  return environment === '' || environment?.includes(marker) === true;
}

/**
 * Waits until all processes of the tree have ended, the grace period is over, or `isCutShort` returns true.
 * @returns the names of the processes that are left
 */
export async function awaitLeftovers(
  tree: ProcessTree,
  grace: LeftoverGrace,
  isCutShort: () => boolean,
): Promise<string[]> {
  let usedMs = 0;
  let wasEmpty = false;
  for (let polls = 0; ; polls += 1) {
    const polledAt = performance.now();
    // Forget the group leader's pid once its group is empty, because the kernel may then give that pid to any process.
    if (tree.leader !== undefined && !kill(-tree.leader, 0)) delete tree.leader;
    const members = livingOrGroup(tree);
    if (members.length > 0) grace.onFound?.();
    if (members.length === 0 && wasEmpty) return [];
    if (members.length > 0 && (usedMs >= grace.graceMs || isCutShort())) return members.flatMap(nameOf);
    wasEmpty = members.length === 0;
    await wait(backoffMs(POLL, wasEmpty ? 0 : polls));
    if (!grace.isHeld()) usedMs += performance.now() - polledAt;
  }
}

/**
 * Lists the pids of the tree's living processes. Where processes cannot be listed, it returns their group instead, as a
 * negative pid.
 */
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
