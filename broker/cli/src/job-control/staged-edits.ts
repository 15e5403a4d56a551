/**
 * Guards the commands that `reelhost edit` stages, and settles those that a killed `edit` has left. Such a command must
 * run only if `jobs` has shown it, which it does while the job waits.
 */
import { join } from 'node:path';
import { commitEdit, discardEdit, stagedJobIds } from '@reelhost/daemon/commands/command-edit';
import { LifeLock, LockedError } from '@reelhost/daemon/fs/life-lock';
import type { BrokerClient } from '@reelhost/sdk';
import { requireStateDir } from '../client/connect/connection.js';
import { loadSqlite } from '../client/state-dir/lock-database.js';
import { readViews } from './dependency-order.js';

/**
 * Keeps two commands from staging at once, because one could then commit the command that the other must discard.
 * @returns undefined if another command holds the lock
 */
export async function lockEdits(stateDir: string): Promise<LifeLock | undefined> {
  try {
    return LifeLock.take(join(stateDir, 'edit.lock'), await loadSqlite());
  } catch (error) {
    if (error instanceof LockedError) return undefined;
    throw error;
  }
}

/**
 * Commits the staged command of each waiting job, and discards that of each ended one. It covers all jobs, because a
 * retry also requeues dependents. The caller holds the lock.
 */
export async function settleStaged(client: BrokerClient): Promise<void> {
  const stateDir = requireStateDir(client);
  const jobs = stagedJobIds(stateDir).map((id) => ({ id }));
  for (const [id, view] of await readViews(client, jobs)) {
    if (view === undefined || view.completed_at !== null) discardEdit(stateDir, id);
    // Leave a running job alone, because only its executor knows whether the attempt has read its command yet.
    else if (view.state !== 'executing') commitEdit(stateDir, id);
  }
}

/** Settles the staged commands before a retry, unless the `edit` that has staged them is still at work. */
export async function settleAbandoned(client: BrokerClient): Promise<void> {
  const stateDir = requireStateDir(client);
  const lock = stagedJobIds(stateDir).length === 0 ? undefined : await lockEdits(stateDir);
  if (lock !== undefined) await settleStaged(client).finally(() => lock.release());
}
