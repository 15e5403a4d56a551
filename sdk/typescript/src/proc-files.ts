/** Reads /proc. Without it, and for a process that has ended or is another user's, the answers are empty. */
import { readdirSync, readFileSync, readlinkSync } from 'node:fs';

export function listPids(): string[] {
  return orElse(() => readdirSync('/proc'), []).filter((name) => /^\d+$/.test(name));
}

/** False if /proc shows the pids of another namespace. */
export function isProcOurs(): boolean {
  return orElse(() => readlinkSync('/proc/self'), '') === String(process.pid);
}

export function hasMarker(pid: string, marker: string): boolean {
  return read(pid, 'environ').includes(`REELHOST_OWNER=${marker}`);
}

export function statusOf(pid: string): { isAlive: boolean; group: number } {
  const stat = read(pid, 'stat');
  const [state, , group] = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
  return { isAlive: stat !== '' && state !== 'Z' && state !== 'X', group: Number(group) };
}

export function nameOf(pid: string): string {
  return read(pid, 'comm').trim();
}

function read(pid: string, file: string): string {
  return orElse(() => readFileSync(`/proc/${pid}/${file}`, 'utf8'), '');
}

function orElse<T>(ask: () => T, otherwise: T): T {
  try {
    return ask();
  } catch {
    return otherwise;
  }
}
