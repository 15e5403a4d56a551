/**
 * Finds the processes of one run by a marker in their environment. Children inherit it, also when they change their
 * session or lose their parent. macOS shows the environment of only some processes.
 *
 * A marker names its owner, the executor that started the run:
 * `<owner pid>:<owner start time>:<pid namespace>:<random>:<run number>:`. So a later executor can distinguish the
 * leftovers of a dead executor from the children of a living one. The marker includes the pid namespace, because a
 * computer also sees the processes of its containers, where pids have other meanings.
 */
import { randomBytes } from 'node:crypto';
import { readlinkSync } from 'node:fs';
import { NO_JOB_MARKER } from '@reelhost/daemon/host/no-job-marker';
import { processesWithVariable } from '@reelhost/daemon/platform/environments';
import { pidNamespace } from '@reelhost/daemon/platform/pid-namespace';
import { hasProcessEnded, processMark } from '@reelhost/daemon/platform/processes';

/** The environment variable that carries the marker. */
export const MARKER_VARIABLE = 'REELHOST_CHILD';

/**
 * A prefix for the marker of a run whose daemons may outlive the executor; the SDKs use it too. It hides those daemons
 * from the broker and from the cleanup of an executor's processes. Only a search for the whole marker, with this
 * prefix, finds them.
 */
export const DAEMON_PREFIX = 'daemon:';

/**
 * A prefix for a marker that the executor registers with its guard. If the executor dies, the guard sends SIGTERM to
 * that run's process group before it kills the process tree.
 */
export const TERMINATE_PREFIX = 'terminate:';

/** The start time that an executor puts into its markers if `ps` cannot tell the real one. */
const UNKNOWN_START = '0';

/** Creates the prefix that all markers of this process share. */
export function ownerMarker(pid: number = process.pid): string {
  return `${pid}:${processMark(pid) ?? UNKNOWN_START}:${pidNamespace()}:${randomBytes(8).toString('hex')}:`;
}

/**
 * Whether /proc shows this process's pid namespace. It does not under `unshare -p` without a new /proc, where a signal
 * to a pid from /proc would hit another process.
 */
export function isProcOurs(): boolean {
  try {
    return readlinkSync('/proc/self') === String(process.pid);
  } catch {
    return true; // There is no /proc. Processes are then listed with `ps`, whose pids are valid here.
  }
}

/**
 * Returns a function that makes a new marker from the prefix `owner` for each run. Each ends with a colon, so that none
 * is the beginning of another.
 */
export function markerSequence(owner: string): () => string {
  let runs = 0;
  return () => {
    runs += 1;
    return `${owner}${runs}:`;
  };
}

/** A process that carries a marker. */
export interface MarkedProcess {
  pid: number;
  marker: string;
}

/**
 * Lists all living processes whose marker begins with `prefix`, except the calling process. An empty prefix matches any
 * marker. The search takes about 4 ms per 200 processes, so callers can limit it to the pids in `among`, or skip those
 * for which `isUnrelated` returns true.
 */
export function markedProcesses(
  prefix: string,
  among?: readonly number[],
  isUnrelated?: (pid: number) => boolean,
): MarkedProcess[] {
  const isSkipped = (pid: number): boolean => pid <= 1 || pid === process.pid || isUnrelated?.(pid) === true;
  const found = processesWithVariable(MARKER_VARIABLE, prefix, among, isSkipped);
  return found.map(({ pid, value }) => ({ pid, marker: value }));
}

/** Whether a process carries `NO_JOB_MARKER`, which means that it belongs to no job, like a host started on demand. */
export function isIndependent(pid: number): boolean {
  return markedProcesses(NO_JOB_MARKER, [pid]).length > 0;
}

/**
 * Kills the processes that dead executors have left behind, but not the children of a living one.
 * @returns how many processes were killed.
 */
export function sweepOrphans(): number {
  if (!isProcOurs()) return 0;
  let killed = 0;
  const here = pidNamespace();
  for (const { pid, marker } of markedProcesses('')) {
    const [owner, started, namespace] = marker.split(':');
    if (namespace !== here) continue;
    const ownerPid = Number(owner);
    const mark = started === UNKNOWN_START ? null : (started ?? null);
    if (!Number.isInteger(ownerPid) || ownerPid <= 1 || !hasProcessEnded(ownerPid, mark)) continue;
    if (kill(pid, 'SIGKILL')) killed += 1;
  }
  return killed;
}

/**
 * Signals a process, or a group if the pid is negative. Returns false if it does not exist, or belongs to another user.
 */
export function kill(pid: number, signal: NodeJS.Signals | 0): boolean {
  // Refuse the pids 0, 1 and -1, which mean this process's group, init and all processes. Also refuse a number beyond
  // 32 bits, because it could wrap around to one of them.
  if (!Number.isInteger(pid) || Math.abs(pid) <= 1 || Math.abs(pid) > 0x7fffffff) return false;
  try {
    process.kill(pid, signal);
    return true;
  } catch {
    return false;
  }
}
