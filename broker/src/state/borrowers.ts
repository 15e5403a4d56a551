/**
 * While no host runs, a command such as `reelhost jobs` borrows the journal with a broker of its own. A host's broker
 * never waits for such a borrower: it kills it, which the journal survives, and the command asks again.
 *
 * A borrower registers before it takes the lock, so a lock that no registered process can hold is a host's.
 */

import { readdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as wait } from 'node:timers/promises';
import { bootId } from '@reelhost/daemon/internal';
import { LockedError } from '@reelhost/daemon/life-lock';
import { processMark } from '@reelhost/daemon/processes';

const PREFIX = 'broker.borrower.';
const RETRY_MS = 20;
/** A borrower that has just ended may hold the lock a little longer than it is listed. */
const RELEASE_MS = 100;
const RELEASE_AFTER_KILL_MS = 5_000;

/** Registers this process until it exits. The file is empty, so that it can be made on a full disk. */
export function registerBorrower(stateDirectory: string): void {
  const note = join(stateDirectory, fingerprintOf(process.pid));
  writeFileSync(note, '', { mode: 0o600 });
  process.once('exit', () => rmSync(note, { force: true }));
}

/** Calls `lock` until no borrower is in its way. @throws LockedError when another host has the lock */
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

/** @returns whether there were any */
function evictBorrowers(stateDirectory: string): boolean {
  const notes = readdirSync(stateDirectory).filter((name) => name.startsWith(PREFIX));
  for (const note of notes) {
    const pid = Number.parseInt(note.slice(PREFIX.length), 10);
    try {
      // SIGKILL also ends one that Ctrl-Z has suspended.
      if (processMark(pid) !== null && note === fingerprintOf(pid)) process.kill(pid, 'SIGKILL');
    } catch {
      // It has just ended.
    }
    rmSync(join(stateDirectory, note), { force: true });
  }
  return notes.length > 0;
}

/** Start time and boot tell the borrower from a later process with its pid. */
function fingerprintOf(pid: number): string {
  return `${PREFIX}${pid}.${encodeURIComponent(processMark(pid) ?? '')}.${bootId() ?? ''}`;
}
