/**
 * Finds the processes of executors for the core, and checks whether they still run. It never sends a signal.
 *
 * An executor's `hello` message gives its pid in its own PID namespace, so that pid is translated to the broker's. An
 * uncertain match counts as not found. Watching the wrong process would free a resource too early, or hold it for
 * hours.
 */

import { readFileSync, readlinkSync } from 'node:fs';
import { bootId } from '@reelhost/daemon/platform/boot';
import { processesWithVariable } from '@reelhost/daemon/platform/environments';
import { readProcStat } from '@reelhost/daemon/platform/proc-file';
import { hasProcessEnded, pidsInProc } from '@reelhost/daemon/platform/processes';
import type { HostProcess, Processes } from './core/index.js';
import { durableFingerprint } from './process-fingerprint.js';

/** How long a process check is cached, because the exit of an executor causes one check for each of its jobs. */
const FRESH_MS = 20;
const PF_EXITING = 0x4;
const PF_KTHREAD = 0x0020_0000;

export function hostProcesses(): Processes {
  const boot = bootId() ?? '';
  const namespaceOf = (pid: number | 'self'): string => `${boot}/${link(`/proc/${pid}/ns/pid`)}`;
  // /proc may belong to an outer PID namespace, as under `unshare` without `--mount-proc`. Its pids then differ.
  const isProcOurs = link('/proc/self') === String(process.pid);

  function hostPid(pid: number, namespace: string | null): number | null {
    if (process.platform !== 'linux') return namespace === null && pid > 1 ? pid : null;
    if (!isProcOurs) return null;
    if (namespace === namespaceOf('self')) return pid;
    // Find the processes that have this pid in their own PID namespace. The executor is connected, so it is among them,
    // unless the broker cannot see its namespace.
    const named = pidsInProc().filter((each) => ownPidOf(each) === pid);
    if (namespace !== null) return named.find((each) => namespaceOf(each) === namespace) ?? null;
    const isCertain = named.length === 1 && named[0] === pid && pid > 1;
    // An empty command line would not prove a kernel thread, because a program also has one during `exec`.
    return isCertain && !hasFlag(pid, PF_KTHREAD) ? pid : null;
  }

  function isRunning({ pid, mark }: HostProcess): boolean {
    const [start = '', bootPrefix = ''] = mark.split('.');
    return boot.startsWith(bootPrefix) && !hasProcessEnded(pid, start);
  }

  return {
    find(claimed, namespace) {
      const pid = hostPid(claimed, namespace);
      const fingerprint = pid === null ? null : durableFingerprint(pid);
      return pid === null || fingerprint === null ? null : { pid, mark: fingerprint };
    },
    isRunning: cachedBriefly(isRunning),
    isExiting: (process) => hasFlag(process.pid, PF_EXITING) || !isRunning(process),
    hasLeftPrograms: cachedBriefly(({ pid, mark }: HostProcess, instanceId: string | null) => {
      const [start, bootPrefix = ''] = mark.split('.');
      if ((process.platform === 'linux' && !isProcOurs) || !boot.startsWith(bootPrefix)) return false;
      // Built-in executors mark the programs that they start with `REELHOST_CHILD`, which has the executor's pid and
      // start time.
      if (processesWithVariable('REELHOST_CHILD', `${pid}:${start}:`).length > 0) return true;
      return instanceId !== null && processesWithVariable('REELHOST_OWNER', `${instanceId}:`).length > 0;
    }),
  };
}

/** The pid that a living process has in its own namespace. */
function ownPidOf(pid: number): number | null {
  const status = read(`/proc/${pid}/status`);
  if (status === '' || /^State:\s+[ZX]/m.test(status)) return null;
  return Number(/^NSpid:(.*)$/m.exec(status)?.[1]?.split('\t').at(-1) ?? pid);
}

function hasFlag(pid: number, flag: number): boolean {
  return ((readProcStat(pid)?.flags ?? 0) & flag) !== 0;
}

function cachedBriefly<Args extends unknown[]>(check: (...args: Args) => boolean): (...args: Args) => boolean {
  let last = { key: '', at: 0, answer: false };
  return (...args) => {
    const key = JSON.stringify(args);
    if (key !== last.key || performance.now() - last.at > FRESH_MS) {
      last = { key, answer: check(...args), at: performance.now() };
    }
    return last.answer;
  };
}

/** Reads a file of a process in /proc. Returns '' if the process has ended or its file is not readable. */
function read(path: string): string {
  try {
    return readFileSync(path, 'utf8');
  } catch {
    return '';
  }
}

function link(path: string): string {
  try {
    return readlinkSync(path);
  } catch {
    return '';
  }
}
