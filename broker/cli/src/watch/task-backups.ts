/**
 * Backs up a task's old results before a job that may overwrite them. They are copied, not moved, because the task may
 * add to them, or fail. See docs/reference/schedules-and-watches.md, The backups of a task.
 *
 * A backup is named `.NAME.~N~`. The files inside a folder's backup end in `.~N~` too, so that a script's glob patterns
 * do not match them. A file that has not changed since its latest backup is left out. That check reads the backups
 * themselves, not a stored list, because their owner may remove them at any time.
 *
 * Order of events: all copies are made and flushed → they get their backup names → the folder is flushed. A named
 * backup is never rolled back, because another watch may rely on it.
 *
 * On exFAT, a new file with the bytes and mtime of its last backup is left out, even in a folder that was built anew.
 */
import type { BigIntStats } from 'node:fs';
import * as fs from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import {
  backupNumber,
  backupStem,
  isBackup,
  MAX_BACKUP_STEM_BYTES,
  nameBeforeBackup,
  tryBackupName,
} from '@reelhost/daemon/fs/backups';
import { pathExists } from '@reelhost/daemon/fs/disk-errors';
import { haveSameBytes } from '@reelhost/daemon/fs/same-bytes';
import { flushFile, flushFolder } from '@reelhost/daemon/platform/flush';
import { copyFolderPermissions, copyGroup, copyWithPermissions } from './backup-permissions.js';
import { digest } from './identity.js';
import { removeAbandonedCopies, withUnfinishedCopies } from './unfinished-copies.js';

/** A file, link or folder. Its path is in bytes, because a name within a result need not be UTF-8. */
interface Entry {
  readonly path: Buffer;
  readonly stats: BigIntStats;
}

/** An entry that needs a backup. For a folder, `within` holds the children that need one, by their Latin-1 names. */
interface Change extends Entry {
  readonly within: ReadonlyMap<string, Change>;
}

/** A finished copy that still has its temporary name. */
interface Copy {
  readonly result: string;
  readonly path: string;
  readonly number: number;
}

/** The tolerance for comparing mtimes, because a copy keeps its original's mtime only to the millisecond. */
const TIME_STEP_NS = 1_000_000n;
const DIGEST_LENGTH = 8;

/**
 * Backs up those results of a task that have changed since their latest backups.
 * @param out the absolute `{out}`. The results are the files and folders `{out}` and `{out}.*`
 * @returns the paths of the new backups
 * @throws the file system's error
 */
export async function backUpResults(out: string): Promise<string[]> {
  const folder = dirname(out);
  if (!pathExists(folder)) return [];
  await removeAbandonedCopies(folder);
  const entries = await fs.readdir(folder, { withFileTypes: true });
  const results = entries
    .filter((entry) => entry.isFile() || entry.isDirectory())
    .map(({ name }) => name)
    .filter((name) => `${name}.`.startsWith(`${basename(out)}.`) && !isBackup(name));
  return withUnfinishedCopies(folder, async (newPath) => {
    const backups: string[] = [];
    const taken = new Map<string, number>();
    let open = results;
    while (open.length > 0) {
      const copies = await copyChanged(folder, open, taken, newPath);
      open = [];
      for (const { result, path, number } of copies) {
        const backup = join(folder, `${backupStem(`.${result}`)}.~${number}~`);
        if (await tryBackupName(path, backup)) backups.push(backup);
        // Another process has taken the backup number. Copy again, because the file names within a copy contain it.
        else open.push(result);
        taken.set(result, number);
      }
    }
    await flushFolder(folder);
    return backups;
  });
}

/**
 * Copies the `results` that have changed since their latest backups to temporary paths.
 * @param taken for each result, a backup number that is known to be in use
 */
async function copyChanged(
  folder: string,
  results: readonly string[],
  taken: ReadonlyMap<string, number>,
  newPath: () => string,
): Promise<Copy[]> {
  const latestFirst = (await fs.readdir(folder)).filter(isBackup).sort((a, b) => backupNumber(b) - backupNumber(a));
  const byStem = new Map<string, string[]>();
  for (const name of latestFirst) append(byStem, nameBeforeBackup(name), name);
  const copies: Copy[] = [];
  for (const result of results) {
    const stem = backupStem(`.${result}`);
    const hidden = byStem.get(stem) ?? [];
    // Compare the result only with hidden backups (`.NAME.~N~`), because the task may remove a visible one
    // (`NAME.~N~`). The new backup's number must still be higher than those of both kinds.
    const numbers = [hidden, byStem.get(backupStem(result))].map((names) => backupNumber(names?.[0] ?? ''));
    const number = Math.max(...numbers, taken.get(result) ?? 0) + 1;
    const earlier = hidden.map((name) => Buffer.from(join(folder, name)));
    // Ignore earlier backups whose names were truncated, because they may belong to another result with the same
    // prefix.
    const change = await changeOf(Buffer.from(join(folder, result)), stem === `.${result}` ? earlier : []);
    if (change === undefined) continue;
    const path = newPath();
    await copyDurably(change, Buffer.from(path), number);
    copies.push({ result, path, number });
  }
  return copies;
}

/**
 * Returns what has changed since the entry's latest backup, if anything. Sockets and pipes are left out, because they
 * hold no data.
 * @param earlier the entry's backups, latest first
 */
async function changeOf(path: Buffer, earlier: readonly Buffer[]): Promise<Change | undefined> {
  const entry = { path, stats: await fs.lstat(path, { bigint: true }) };
  const latest = await entryAt(earlier[0]);
  const within = new Map<string, Change>();
  if (entry.stats.isFile() || entry.stats.isSymbolicLink())
    return latest !== undefined && (await isUnchanged(entry, latest)) ? undefined : { ...entry, within };
  if (!entry.stats.isDirectory()) return undefined;
  const names = await fs.readdir(path, 'latin1');
  const backups = await backupsWithin(earlier);
  for (const name of names) {
    const change = await changeOf(below(path, name), backups.get(innerStem(name)) ?? []);
    if (change !== undefined) within.set(name, change);
  }
  // A non-empty folder does not count as changed just because its ctime is newer. Any temporary file in it updates the
  // ctime, and the new backup would contain nothing.
  const isKept =
    latest?.stats.isDirectory() === true &&
    (isNewer(latest, entry) || (names.length > 0 && latest.stats.mode === entry.stats.mode));
  return within.size === 0 && isKept ? undefined : { ...entry, within };
}

async function isUnchanged(file: Entry, backup: Entry): Promise<boolean> {
  const [ours, theirs] = [file.stats, backup.stats];
  const gapNs = ours.mtimeNs - theirs.mtimeNs;
  const hasSameTime = -TIME_STEP_NS < gapNs && gapNs < TIME_STEP_NS;
  if (ours.size !== theirs.size || !hasSameTime) return false;
  // Compare the bytes on FAT and exFAT. They report the mtime as the ctime, so `isNewer` would always be false.
  if (ours.isFile() && theirs.ino !== ours.ino && theirs.ctimeNs === theirs.mtimeNs)
    return haveSameBytes(file.path, backup.path);
  if (!isNewer(backup, file)) return false;
  if (ours.isSymbolicLink()) {
    const [target, kept] = await Promise.all(
      [file, backup].map(({ path }) => fs.readlink(path, 'latin1').catch(() => '')),
    );
    return target === kept;
  }
  // Compare the bytes if the file's mtime is older than the file itself, as after extraction by tar. Two different
  // files can then have the same mtime. The ctime check above can miss a swap of such files, because renaming a parent
  // folder does not update their ctime.
  return theirs.isFile() && (ours.mtimeNs >= ours.birthtimeNs || (await haveSameBytes(file.path, backup.path)));
}

/** Whether the backup was begun after the last change of the original. */
function isNewer({ stats: { birthtimeNs, mtimeNs, ctimeNs } }: Entry, original: Entry): boolean {
  // Prefer the creation time, because `chmod -R` updates a backup's ctime. Use the ctime on systems that have no
  // creation time, or that move it back with the mtime.
  const madeAtNs = birthtimeNs > mtimeNs && birthtimeNs < ctimeNs ? birthtimeNs : ctimeNs;
  return madeAtNs > original.stats.ctimeNs;
}

/**
 * Lists the entries in all backups of one folder, latest first. The key is an entry's original name, shortened by
 * `innerStem`. In a backup made by release 0.9.0, the file names have no suffix `.~N~`.
 */
async function backupsWithin(folders: readonly Buffer[]): Promise<Map<string, Buffer[]>> {
  const backups = new Map<string, Buffer[]>();
  for (const folder of folders) {
    for (const name of await fs.readdir(folder, 'latin1').catch(() => []))
      append(backups, innerStem(nameBeforeBackup(name)), below(folder, name));
  }
  return backups;
}

async function copyDurably({ path, stats, within }: Change, to: Buffer, number: number): Promise<void> {
  if (stats.isSymbolicLink()) {
    await fs.symlink(await fs.readlink(path, 'buffer'), to);
    await copyGroup(stats, to);
  } else if (stats.isFile()) {
    await copyWithPermissions(path, stats, to);
    await flushFile(to);
  } else {
    await fs.mkdir(to, 0o700);
    for (const [name, inner] of within) {
      const kept = inner.stats.isDirectory() ? name : `${innerStem(name)}.~${number}~`;
      await copyDurably(inner, below(to, kept), number);
    }
    await flushFolder(to);
    await copyFolderPermissions(path, stats, to);
  }
  // Some file systems refuse to set times.
  await fs.lutimes(to, stats.atime, stats.mtime).catch(() => undefined);
}

/** Shortens a Latin-1 name so that a backup number fits. A shortened name ends with a digest, to stay unique. */
function innerStem(name: string): string {
  if (name.length <= MAX_BACKUP_STEM_BYTES) return name;
  const start = name.slice(0, MAX_BACKUP_STEM_BYTES - DIGEST_LENGTH);
  // The cut may have split the last UTF-8 character.
  return start.replace(/[\xc0-\xff][\x80-\xbf]*$/, '') + digest(name).slice(0, DIGEST_LENGTH);
}

async function entryAt(path: Buffer | undefined): Promise<Entry | undefined> {
  if (path === undefined) return undefined;
  const stats = await fs.lstat(path, { bigint: true }).catch(() => undefined);
  return stats && { path, stats };
}

function below(folder: Buffer, name: string): Buffer {
  return Buffer.concat([folder, Buffer.from(`/${name}`, 'latin1')]);
}

function append<Value>(lists: Map<string, Value[]>, key: string, value: Value): void {
  const list = lists.get(key) ?? [];
  list.push(value);
  lists.set(key, list);
}
