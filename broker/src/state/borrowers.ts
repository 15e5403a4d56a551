/**
 * Lets a host take the journal from a borrower, which is the temporary broker that a command such as `reelhost jobs`
 * starts while no host runs. A host's broker kills a borrower instead of waiting for it. The journal survives that, and
 * the command repeats its request.
 *
 * A borrower registers before it takes the lock. So if the lock is held and no borrower is registered, a host has it.
 */

import { readdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as wait } from 'node:timers/promises';
import { LockedError } from '@reelhost/daemon/fs/life-lock';
import { bootId } from '@reelhost/daemon/platform/boot';
import { processMark } from '@reelhost/daemon/platform/processes';

const PREFIX = 'broker.borrower.';
const RETRY_MS = 20;
/**
 * How long to retry the lock if no temporary broker is registered. One that is exiting removes its registration file
 * shortly before its lock is released.
 */
const RELEASE_MS = 100;
const RELEASE_AFTER_KILL_MS = 5_000;

/** Registers this process as a temporary broker until it exits, with an empty file, which fits even on a full disk. */
export function registerBorrower(stateDirectory: string): void {
  const note = join(stateDirectory, fingerprintOf(process.pid));
  writeFileSync(note, '', { mode: 0o600 });
  process.once('exit', () => rmSync(note, { force: true }));
}

/** Kills temporary brokers and retries `lock` until it succeeds. @throws LockedError when another host has the lock */
export async function lockOverBorrowers<T>(stateDirectory: string, lock: () => T): Promise<T> {
  for (let tries = RELEASE_MS / RETRY_MS; ; tries -= 1) {
    if (evictBorrowers(stateDirectory)) tries = RELEASE_AFTER_KILL_MS / RETRY_MS;
    try {
      return lock();
    } catch (error) {
      if (!(error instanceof LockedError) || tries === 0) throw error;
    }
    await wait(RETRY_MS);
  }
}

/** Kills all registered temporary brokers, and returns whether there were any. */
function evictBorrowers(stateDirectory: string): boolean {
  const notes = readdirSync(stateDirectory).filter((name) => name.startsWith(PREFIX));
  for (const note of notes) {
    const pid = Number.parseInt(note.slice(PREFIX.length), 10);
    try {
      // SIGKILL also ends a process that Ctrl-Z has suspended.
      if (processMark(pid) !== null && note === fingerprintOf(pid)) process.kill(pid, 'SIGKILL');
    } catch {
      // The process has just exited.
    }
    rmSync(join(stateDirectory, note), { force: true });
  }
  return notes.length > 0;
}

/**
 * Returns the registration file's name. It includes the process's start time and the boot id, which rule out a later
 * process with the same pid.
 */
function fingerprintOf(pid: number): string {
  return `${PREFIX}${pid}.${encodeURIComponent(processMark(pid) ?? '')}.${bootId() ?? ''}`;
}
