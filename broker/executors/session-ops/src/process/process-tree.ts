/**
 * Finds and ends all processes that a program started. A process belongs to the tree if it is in the program's process
 * group, has the program's marker in its environment, has a parent in the tree, or was in the tree at the last scan.
 * Hostile code can change its group, its marker and its parent, but not all three between two scans.
 *
 * Before a tree is killed, its processes are stopped (SIGSTOP) until a scan finds no new one. Otherwise a new child
 * could lose its parent before any scan has seen it, and escape. Stopping and killing are repeated until two scans in a
 * row find nothing, or GIVE_UP_MS have passed, because a process in an uninterruptible wait cannot be killed.
 */
import { walkProcessTree } from '@reelhost/daemon/platform/process-walk';
import { type ProcessFacts, processTable, readProcess } from '@reelhost/daemon/platform/processes';
import { DAEMON_PREFIX, isIndependent, isProcOurs, kill, type MarkedProcess, markedProcesses } from './marker.js';
import { startedBefore } from './older-processes.js';

/**
 * Time between SIGTERM and SIGKILL; leaves three seconds to clean up within the ten seconds of the remote protocol's
 * graceSec.
 */
export const KILL_AFTER_MS = 7_000;
const SWEEP_MS = 40;
const GIVE_UP_MS = 4_000;
/** The maximum number of scans in {@link freeze}. A few are enough to stop a fork bomb. */
const MAX_FREEZES = 50;

/**
 * The processes of one run. The `leader` is the run's first process, whose pid is also the id of its process group.
 * Without a leader, processes are found by the marker alone.
 */
export interface ProcessTree {
  leader?: number;
  marker: string;
  /** The start times of the tree's processes at the last scan, by pid. */
  seen?: Map<number, string>;
  /**
   * True for a trusted program. If such a program starts a reelhost host on demand, that host does not count as part of
   * the tree, because it serves other clients too.
   */
  isTrusted?: boolean;
  /** The first process of the tree's sandbox. All others descend from it, whatever they do to their environment. */
  init?: { readonly pid: number; readonly start: string };
  /**
   * True once the tree has got SIGTERM or its task's `stop_signal`. The tree is then not suspended again, because its
   * signal handlers must run.
   */
  isTerminating?: boolean;
  /**
   * Returns how long the tree has been suspended in total, so that timeouts can exclude that time; see work-hold.ts.
   */
  excusedMs?: () => number;
}

export { type ProcessFacts, processTable };

/** Lists the processes of a tree, and records them in `tree.seen`. It searches for markers unless `marked` is given. */
export function treeMembers(
  tree: ProcessTree,
  table: ReadonlyMap<number, ProcessFacts> = processTable(),
  marked = markedMembers(tree, table),
): number[] {
  if (!isProcOurs()) return [];
  tree.seen ??= new Map();
  const { seen, leader, init } = tree;
  if (init !== undefined) seen.set(init.pid, init.start);
  const own = marked.filter(({ marker }) => marker.startsWith(tree.marker)).map(({ pid }) => pid);
  return walkProcessTree({ leader, seen }, table, own, (pid) => tree.isTrusted === true && isIndependent(pid));
}

function markedMembers({ marker }: ProcessTree, table: ReadonlyMap<number, ProcessFacts>): MarkedProcess[] {
  const [, ownerStart] = marker.replace(DAEMON_PREFIX, '').split(':');
  return marker === '' ? [] : markedProcesses(marker, undefined, startedBefore(ownerStart, table));
}

/** The processes of a tree that have not ended. */
export function livingMembers(tree: ProcessTree): number[] {
  const table = processTable();
  return treeMembers(tree, table).filter((pid) => hasLivingThread(table.get(pid)));
}

/**
 * Whether any thread of the process still runs. `isAlive` is not enough, because a process shows as a zombie once its
 * first thread has ended, even if other threads go on.
 */
function hasLivingThread(facts: ProcessFacts | undefined): boolean {
  return facts !== undefined && (facts.isAlive || facts.threads > 1);
}

/** Sends the signal once to each process of the tree. @returns whether any process received it */
export function signalTree(tree: ProcessTree, signal: NodeJS.Signals): boolean {
  const members = signal === 'SIGKILL' ? freeze(tree) : outsideGroup(tree);
  let any = tree.leader !== undefined && kill(-tree.leader, signal);
  for (const pid of members) any = kill(pid, signal) || any;
  return any;
}

/** The living members that a signal to the leader's group does not reach. */
function outsideGroup(tree: ProcessTree): number[] {
  const table = processTable();
  return treeMembers(tree, table).filter(
    (pid) => hasLivingThread(table.get(pid)) && table.get(pid)?.group !== tree.leader,
  );
}

/**
 * Stops all processes of the tree until SIGCONT. Signalling the program's process group is not enough, because a
 * sandbox has a group of its own.
 * @param spared the processes that get no signal
 * @returns the names of the processes that run on because they belong to another user, as after `sudo`
 */
export function holdTree(tree: ProcessTree, spared: ReadonlySet<number> = new Set()): string[] {
  const { leader } = tree;
  if (leader !== undefined && !spared.has(leader)) kill(spared.size === 0 ? -leader : leader, 'SIGSTOP');
  return [...freeze(tree, spared)].flatMap((pid) => (kill(pid, 0) ? [] : (readProcess(pid)?.name ?? [])));
}

/**
 * Resumes a tree, children first. Otherwise a shell with job control would find its child stopped, and would go on to
 * its next command.
 */
export function continueTree(tree: ProcessTree): void {
  const table = processTable();
  const members = new Set(treeMembers(tree, table));
  const depthOf = (pid: number): number => {
    let depth = 0;
    for (let at = pid; members.has(at) && depth < members.size; at = table.get(at)?.parent ?? 0) depth += 1;
    return depth;
  };
  const depths = [...members].map((pid) => ({ pid, depth: depthOf(pid) }));
  for (const { pid } of depths.sort((a, b) => b.depth - a.depth)) kill(pid, 'SIGCONT');
  if (tree.leader !== undefined) kill(-tree.leader, 'SIGCONT');
}

/** Whether a signal has stopped any process of the tree. */
export function hasStoppedMember(tree: ProcessTree): boolean {
  const table = processTable();
  return treeMembers(tree, table).some((pid) => table.get(pid)?.isStopped);
}

/** Stops all processes of the tree, so that none can start another. */
function freeze(tree: ProcessTree, spared?: ReadonlySet<number>): Iterable<number> {
  const stopped = new Set<number>();
  for (let scans = 0; scans < MAX_FREEZES; scans += 1) {
    const fresh = livingMembers(tree).filter((pid) => !stopped.has(pid) && !spared?.has(pid));
    if (fresh.length === 0) break;
    for (const pid of fresh) {
      kill(pid, 'SIGSTOP');
      stopped.add(pid);
    }
  }
  return stopped;
}

/** Kills what is left of the tree. @returns false when something survived for GIVE_UP_MS. */
export async function sweepTree(tree: ProcessTree): Promise<boolean> {
  const until = performance.now() + GIVE_UP_MS;
  let empty = 0;
  while (empty < 2) {
    empty = signalTree(tree, 'SIGKILL') ? 0 : empty + 1;
    if (empty === 2) break;
    if (performance.now() > until) return false;
    await new Promise((resolve) => setTimeout(resolve, empty === 0 ? SWEEP_MS : 2));
  }
  return true;
}
