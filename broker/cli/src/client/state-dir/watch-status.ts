/**
 * Reads and writes the files in `watch-status/`, in which each watch says how many files it has left and why it waits.
 * They are not flushed, because a watch counts its files again after a power cut.
 */
import { readdirSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { makePrivateFolder } from '@reelhost/daemon/fs/private-folder';
import { writeWhole } from '@reelhost/daemon/fs/whole-file';
import { bootId, isEarlierBoot } from '@reelhost/daemon/platform/boot';
import { hasProcessEnded, processMark } from '@reelhost/daemon/platform/processes';

/** A running watch. */
export interface WatchStatus {
  readonly pid: number;
  readonly folder: string;
  /** The task of its jobs. */
  readonly task: string;
  /** How many files it has yet to finish. Files that have failed, are skipped or are still being written do not count. */
  readonly left: number;
  /** How many of those have no job yet. */
  readonly further: number;
  /** Why it waits. Null while it works or has nothing to wait for. */
  readonly reason: string | null;
  /** Whether `reason` is a missing folder, or a full or failing disk. */
  readonly isDiskFault: boolean;
}

/** The content of a status file. */
export interface StoredWatchStatus {
  readonly watch: WatchStatus;
  /** With `boot`, it distinguishes the process from a later one with the same id. */
  readonly mark: string | null;
  readonly boot: string | null;
  /** The mount point of the watched folder, as of the time when its files were counted. */
  readonly mount: string | null;
  /** Those of the watched folder and the output folder that were on a share at that time. */
  readonly shares: readonly string[];
  /** The ids of the jobs of files that are left. Such a job may complete after the watch has stopped. */
  readonly jobs?: readonly string[];
  /** Whether the file stays for the next start of this watch. */
  readonly isKept: boolean;
}

const FOLDER = 'watch-status';
const SUFFIX = '.json';

/** Returns the running watches, ordered by their folders. */
export function readWatches(stateDir: string): WatchStatus[] {
  return readRunningWatches(stateDir).map(({ watch }) => watch);
}

/** Like {@link readWatches}, with everything that their files say. */
export function readRunningWatches(stateDir: string): StoredWatchStatus[] {
  const all = readAll(stateDir).map(({ stored }) => stored);
  return all.filter(isRunning).sort((a, b) => (a.watch.folder < b.watch.folder ? -1 : 1));
}

/** Returns undefined if the file is missing or damaged. */
export function readWatchStatus(stateDir: string, key: string): StoredWatchStatus | undefined {
  try {
    const stored = JSON.parse(readFileSync(fileOf(stateDir, key), 'utf8')) as StoredWatchStatus;
    return Number.isInteger(stored.watch.pid) && Array.isArray(stored.shares) ? stored : undefined;
  } catch {
    return undefined;
  }
}

/** @throws the error of the file system */
export function writeWatchStatus(
  stateDir: string,
  key: string,
  status: Omit<StoredWatchStatus, 'mark' | 'boot'>,
): void {
  const stored: StoredWatchStatus = { ...status, mark: processMark(process.pid), boot: bootId() };
  makePrivateFolder(join(stateDir, FOLDER));
  writeWhole(fileOf(stateDir, key), JSON.stringify(stored), { flush: false });
}

/** Removes the files that no watch needs any more. @throws the error of the file system */
export function sweepWatchStatuses(stateDir: string): void {
  for (const { key, stored } of readAll(stateDir))
    if (!stored.isKept && !isRunning(stored)) rmSync(fileOf(stateDir, key), { force: true });
}

function isRunning({ watch, mark, boot }: StoredWatchStatus): boolean {
  return !isEarlierBoot(boot) && !hasProcessEnded(watch.pid, mark);
}

function readAll(stateDir: string): { readonly key: string; readonly stored: StoredWatchStatus }[] {
  let names: string[];
  try {
    names = readdirSync(join(stateDir, FOLDER));
  } catch {
    // No watch has run here, or the state directory is another user's.
    return [];
  }
  return names.flatMap((name) => {
    const key = name.slice(0, -SUFFIX.length);
    const stored = name.endsWith(SUFFIX) ? readWatchStatus(stateDir, key) : undefined;
    return stored === undefined ? [] : { key, stored };
  });
}

function fileOf(stateDir: string, key: string): string {
  return join(stateDir, FOLDER, key + SUFFIX);
}
