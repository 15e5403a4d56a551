/** Reads the environment with which a host or this command was started. */
import { readFileSync } from 'node:fs';
import { addFnmTarget } from '../../config/fnm-path.js';
import type { UpStatus } from '../state-dir/status-file.js';

/** Whether the host is known to have another `PATH` than this command. */
export function hasOtherPath(up: UpStatus): boolean {
  const values = hostValues(up);
  if (values === undefined) return false;
  // Each process of reelhost makes this change to the `PATH` that it was started with.
  const env = Object.fromEntries(values);
  addFnmTarget(env);
  return env['PATH'] !== process.env['PATH'];
}

/**
 * Reads the host's environment from /proc, so that no file has to hold a secret or its digest. Returns undefined if
 * that cannot be read.
 */
export function hostValues({ pid }: UpStatus): ReadonlyMap<string, string> | undefined {
  const entries = environOf(pid);
  return entries && new Map(entries.map(split));
}

export function environOf(pid: number | 'self'): Buffer[] | undefined {
  try {
    return readFileSync(`/proc/${pid}/environ`, 'latin1')
      .split('\0')
      .map((entry) => Buffer.from(entry, 'latin1'));
  } catch {
    return undefined;
  }
}

export function split(entry: Buffer): [string, string] {
  const [name = '', ...value] = entry.toString().split('=');
  return [name, value.join('=')];
}
