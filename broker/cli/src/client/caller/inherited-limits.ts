/**
 * Finds the limits that a host has inherited and cannot drop, because only root may lower a nice value or raise a hard
 * limit.
 */
import { readFileSync } from 'node:fs';
import { getPriority } from 'node:os';

/** Maps the names of limits in `/proc/PID/limits` to the corresponding flags of `ulimit`. */
const ULIMITS = { 'cpu time': 't', 'file size': 'f', 'data size': 'd', 'address space': 'v' } as const;

export interface ProcessLimits {
  readonly nice: number;
  /** The text of `/proc/PID/status`. */
  readonly status: string;
  /** The text of `/proc/PID/limits`. */
  readonly limits: string;
}

/** Returns a warning if the host's jobs would run under tighter limits than a child of this process. */
export function inheritanceWarning(hostPid: number): string | undefined {
  let tighter: string[];
  try {
    tighter = tighterLimits(readLimits(hostPid), readLimits(process.pid));
  } catch {
    // The host has just ended, or there is no /proc.
    return undefined;
  }
  if (tighter.length === 0) return undefined;
  const advice = 'for a new host, first run: reelhost stop --wait';
  return `warning: the host and its jobs keep ${tighter.join(' and ')} from the command that started it; ${advice}`;
}

export function tighterLimits(host: ProcessLimits, own: ProcessLimits): string[] {
  const isConfined = (cpuMask(own) & ~cpuMask(host)) !== 0n && (cpuMask(host) & ~cpuMask(own)) === 0n;
  return [
    ...(host.nice > Math.max(0, own.nice) ? [`nice ${host.nice}`] : []),
    ...(isConfined ? [`the CPU set ${/^Cpus_allowed_list:\s*(\S+)/m.exec(host.status)?.[1]}`] : []),
    ...Object.entries(ULIMITS)
      .filter(([name]) => softLimit(host, name) < softLimit(own, name))
      .map(([name, flag]) => `a limit on ${name} (ulimit -${flag})`),
  ];
}

/** Reads the nice value and the `/proc` files that describe a process's limits. @throws the error of the file system */
export function readLimits(pid: number): ProcessLimits {
  const read = (name: string): string => readFileSync(`/proc/${pid}/${name}`, 'utf8');
  return { nice: getPriority(pid), status: read('status'), limits: read('limits') };
}

export function cpuMask({ status }: ProcessLimits): bigint {
  return BigInt(`0x${/^Cpus_allowed:\s*(\S+)/m.exec(status)?.[1]?.replaceAll(',', '') ?? '0'}`);
}

function softLimit({ limits }: ProcessLimits, name: string): number {
  const label = `Max ${name} `;
  const row = limits.split('\n').find((line) => line.startsWith(label)) ?? '';
  const limit = Number.parseInt(row.slice(label.length), 10);
  return Number.isNaN(limit) ? Number.POSITIVE_INFINITY : limit;
}
