/**
 * Keeps the earlier results of a watched task that writes in place. See docs/reference/schedules-and-watches.md, Kept
 * results.
 *
 * Order of events: `copyBeforeJob` → the task runs → `settleCopies` drops the copies that are equal to their files. The
 * command executor calls both, and the watch does for any other executor. Both can be repeated, by either process.
 *
 * If the input has left, equal copies stay, because the task may only have queued the job that overwrites the files.
 */
import type { BigIntStats } from 'node:fs';
import { lstat, readlink } from 'node:fs/promises';
import { dirname } from 'node:path';
import { fileErrorMessage } from '@reelhost/protocol/internal';
import { markOf } from '../encodes/local-run.js';
import { isDiskError } from '../fs/disk-errors.js';
import { keptFolderIn } from '../fs/kept-folder.js';
import { haveSameBytes } from '../fs/same-bytes.js';
import { diskSpace } from '../platform/disk-space.js';
import type { EarlierFile, KeepOrder, KnownResults, Origin, WatchedJob } from '../tasks/watched-job.js';
import { type ByteName, byteName, pathBelow, shownPath } from './byte-paths.js';
import { inBatches } from './in-batches.js';
import { copyToKept, dropCopy, type KeepError, removeIncompleteCopies, shownCopy } from './kept-copies.js';
import { newestLastingIn } from './lasting-copies.js';
import { limitSpares, sweepSpares } from './spare-copies.js';
import { findResults, isClosed, targetOf } from './task-results.js';

/** A file that is worth a copy. `parent` holds its kept folder. */
interface Candidate extends EarlierFile {
  readonly parent: string;
  readonly bytes: number;
  readonly isUnlimited: boolean;
  readonly through?: Buffer | undefined;
}

interface JobEnd {
  /** A failed job leaves every spare copy, because the remains of failures would push out the last good result. */
  readonly hasFailed?: boolean;
  /** When the job ended, if that was a while ago. A later change of a file is not the job's. */
  readonly endedAt?: number | undefined;
}

const MAX_COPIED_BYTES = 64 * 2 ** 20;
/** Spare copies take at most this share of the free space, so that they do not fill the disk for their own job. */
const SPARE_SHARE = 1 / 16;
/** A file's times come from a clock that lags by up to one tick of the kernel. */
const CLOCK_TICK_MS = 20;

/** Returns a function that tells whose an existing result is. */
export function originRule(
  { results, inherited, madeDuring }: KnownResults,
  hasLeft: boolean,
): (stats: BigIntStats) => Origin {
  const [own, left, foreign] = [new Set(results), new Set(inherited), new Set(madeDuring?.except)];
  const isDuring = (ms: bigint): boolean => madeDuring !== undefined && madeDuring.from <= ms && ms <= madeDuring.to;
  return (stats: BigIntStats): Origin => {
    const mark = markOf(stats);
    if (left.has(mark)) return 'inherited';
    // A tool such as `cp -p` gives a new file an old modification time.
    const isNew = !foreign.has(mark) && (isDuring(stats.mtimeMs) || isDuring(stats.ctimeMs));
    if (!own.has(mark) && !isNew) return 'foreign';
    return hasLeft ? 'inherited' : 'own';
  };
}

/**
 * Copies the results that the job may overwrite, and its input if the order asks for that.
 * @throws if a lasting copy fails, see {@link copyFailureText}. The job must then not start
 */
export async function copyBeforeJob(job: WatchedJob, order: KeepOrder, signal?: AbortSignal): Promise<void> {
  if (order.keepsNothing) return;
  // A share such as sshfs reports a file's old size and time until it is read, and cuts the first copy to that size.
  if (await copyOnce(job, order, { dropsOutdated: true, signal }))
    await copyOnce(job, order, { dropsOutdated: false, signal });
}

/** @returns whether it has dropped a copy, because the file has turned out to differ from its listing */
async function copyOnce(
  job: WatchedJob,
  order: KeepOrder,
  { dropsOutdated, signal }: { dropsOutdated: boolean; signal: AbortSignal | undefined },
): Promise<boolean> {
  const { out, input } = order;
  const report = job.readReport();
  const parents = [out?.folder, input?.folder].filter((parent) => parent !== undefined);
  for (const parent of parents) await Promise.all([sweepSpares(parent), removeIncompleteCopies(parent, job.id)]);
  const at = Date.now();
  const results = await resultsOf(order, report?.known ?? order.known);
  const inputs = await inputOf(order);
  const copies = new Map<Candidate, ByteName | undefined>();
  // The watch or an earlier attempt may have copied a file already. If it has changed since, both versions stay.
  const earlier = new Map(report?.before?.files.map((file) => [file.name, file]));
  for (const file of [...results, ...inputs]) {
    const last = inputs.includes(file) ? report?.before?.input : earlier.get(file.name);
    if (last?.mark !== file.mark || last.copy === undefined) continue;
    if ((await entryAt(pathBelow(keptFolderIn(file.parent), last.copy))) === undefined) continue;
    if (last.origin === 'own' && file.origin !== 'own') continue;
    copies.set(file, last.copy);
    earlier.delete(file.name);
  }
  const wanted = await withinLimits(await withoutClosed([...results, ...inputs]));
  if (order.hasLeft && out !== undefined) {
    const newestOf = newestLastingIn(out.folder);
    const lasting = wanted.filter((file) => file.origin !== 'own' && !copies.has(file));
    await inBatches(lasting, async (file) => {
      const copy = await newestOf(file.name);
      if (copy !== undefined && (await isCopyOf(file, copy))) copies.set(file, copy);
    });
  }
  const chosen = wanted.filter((file) => !copies.has(file));
  const made: [parent: string, copy: ByteName | undefined][] = [];
  for (const parent of parents) {
    const files = chosen.filter((file) => file.parent === parent);
    const originals = files.map(({ name, origin, through }) => ({ name, isLasting: origin !== 'own', through }));
    const named = await copyToKept(parent, originals, job.id, signal).catch(async (error: KeepError) => {
      for (const copy of error.copies) made.push([parent, copy]);
      for (const [folder, copy] of made) if (copy !== undefined) await dropCopy(folder, copy);
      throw error.cause;
    });
    for (const [each, file] of files.entries()) copies.set(file, named[each]);
    for (const copy of named) made.push([parent, copy]);
  }
  let hasDropped = false;
  await inBatches(dropsOutdated ? chosen : [], async (file) => {
    const copy = copies.get(file);
    const now = await entryAt(file.through ?? pathBelow(file.parent, file.name));
    if (copy === undefined || now === undefined || markOf(now) === file.mark) return;
    await dropCopy(file.parent, copy);
    copies.delete(file);
    hasDropped = true;
  });
  const stored = (file: Candidate): EarlierFile => {
    const { name, mark, origin } = file;
    return { name, mark, origin, copy: copies.get(file) };
  };
  const superseded = [...earlier.values()].flatMap(({ copy }) => (out && copy ? shownCopy(out.folder, copy) : []));
  const before = { at, files: results.map(stored), input: inputs.map(stored)[0] };
  job.writeReport({ ...report, before, kept: [...(report?.kept ?? []), ...superseded] });
  return hasDropped;
}

/** The `details` of a job's error if a disk error during its copies has kept its program from ever starting. */
export const UNSTARTED = { reason: 'disk_error_before_start' } as const;

export function copyFailureText(cause: unknown): string {
  const advice = isDiskError(cause)
    ? 'check the disk or share'
    : 'move that result away, or turn backups off with --no-backup or backup = false';
  return `an earlier result cannot be kept as a backup: ${fileErrorMessage(cause)}; ${advice}`;
}

/**
 * Drops the copies of the files that the job has left as they were, and records which files it has made. Call it only
 * when the task can no longer write. Never throws: after an error, the remaining copies stay.
 */
export async function settleCopies(
  job: WatchedJob,
  { out, input, hasLeft }: KeepOrder,
  end: JobEnd = {},
): Promise<void> {
  const { hasFailed = false, endedAt } = end;
  const { before, ...report } = job.readReport() ?? { kept: [] };
  if (before === undefined) return;
  let { inputCopy } = report;
  if (input !== undefined && before.input?.copy !== undefined && !(await dropIfEqual(input.folder, before.input))) {
    inputCopy ??= shownCopy(input.folder, before.input.copy);
    if (!hasFailed) await limitSpares(input.folder, [before.input.copy]);
  }
  if (out === undefined) return job.writeReport({ ...report, inputCopy });
  const to = endedAt ?? Date.now();
  const unchanged = new Map<ByteName, Origin>();
  await inBatches(before.files, async (file) => {
    const isFollowed = dirname(file.name) === dirname(byteName(out.name));
    const stays = hasLeft && file.origin !== 'own';
    if (await dropIfEqual(out.folder, file, { isFollowed, stays })) unchanged.set(file.name, file.origin);
  });
  const changed = before.files.filter(({ name }) => !unchanged.has(name));
  const copies = changed.flatMap(({ copy }) => copy ?? []);
  if (!hasFailed) await limitSpares(out.folder, copies);
  const after = await findResults(out, 'after').catch(() => ({ results: [], isFresh: true }));
  const marks: Record<Origin, string[]> = { own: [], inherited: [], foreign: [] };
  for (const { name, stats } of after.results) {
    const isEdited = endedAt !== undefined && stats.ctimeMs > endedAt;
    // A file that the job has rewritten with the same bytes still holds what its owner, or another input, has put there.
    marks[unchanged.get(name) ?? (isEdited ? 'foreign' : 'own')].push(markOf(stats));
  }
  const known = {
    results: [...marks.own, ...marks.inherited],
    inherited: marks.inherited.length > 0 ? marks.inherited : undefined,
    madeDuring: after.isFresh ? undefined : { from: before.at - CLOCK_TICK_MS, to, except: marks.foreign },
  };
  const uncopied = changed.filter(({ copy, origin }) => copy === undefined && origin !== 'own');
  job.writeReport({
    known,
    kept: [...report.kept, ...copies.map((copy) => shownCopy(out.folder, copy))],
    uncopied: uncopied.map(({ name }) => shownPath(out.folder, name)),
    inputCopy,
  });
}

async function resultsOf({ out, hasLeft }: KeepOrder, known: KnownResults): Promise<Candidate[]> {
  if (out === undefined) return [];
  const originOf = originRule(known, hasLeft);
  const { results } = await findResults(out, 'before');
  return results.map(({ name, stats, isMain, through }) => {
    const origin = originOf(stats);
    const isUnlimited = isMain && (hasLeft || origin === 'inherited');
    return { name, mark: markOf(stats), origin, parent: out.folder, bytes: Number(stats.size), isUnlimited, through };
  });
}

async function inputOf({ input }: KeepOrder): Promise<Candidate[]> {
  if (input === undefined) return [];
  const name = byteName(input.name);
  const stats = await entryAt(pathBelow(input.folder, name));
  if (stats?.isFile() !== true) return [];
  const bytes = Number(stats.size);
  return [{ name, mark: markOf(stats), origin: 'own', parent: input.folder, bytes, isUnlimited: false }];
}

/** Leaves out files such as another user's key beside a result. The result of an input that has left must be copied. */
async function withoutClosed(files: readonly Candidate[]): Promise<Candidate[]> {
  const isLeftOut = await Promise.all(
    files.map(
      ({ parent, name, origin, isUnlimited }) =>
        origin === 'foreign' && !isUnlimited && isClosed(pathBelow(parent, name)),
    ),
  );
  return files.filter((_, at) => !isLeftOut[at]);
}

/** Chooses the files to copy: those with lasting copies first, and within each kind the smallest first. */
async function withinLimits(files: readonly Candidate[]): Promise<Candidate[]> {
  const spareBytes = new Map<string, number>();
  for (const parent of new Set(files.filter(({ origin }) => origin === 'own').map((file) => file.parent))) {
    const space = await diskSpace(parent).catch(() => undefined);
    spareBytes.set(parent, space?.totalBytes ? space.freeBytes * SPARE_SHARE : MAX_COPIED_BYTES);
  }
  const chosen = files.filter(({ isUnlimited }) => isUnlimited);
  let leftBytes = MAX_COPIED_BYTES;
  const limited = files.filter(({ isUnlimited }) => !isUnlimited);
  limited.sort((a, b) => Number(a.origin === 'own') - Number(b.origin === 'own') || a.bytes - b.bytes);
  for (const file of limited) {
    if (file.bytes > leftBytes) continue;
    if (file.origin === 'own') {
      const freeBytes = (spareBytes.get(file.parent) ?? 0) - file.bytes;
      if (freeBytes < 0) continue;
      spareBytes.set(file.parent, freeBytes);
    }
    leftBytes -= file.bytes;
    chosen.push(file);
  }
  return chosen;
}

/**
 * @param isFollowed whether a link with this name stands for its target
 * @param stays whether the copy stays although it is equal
 * @returns whether the file is as it was. Without a copy, its fingerprint decides
 */
async function dropIfEqual(
  parent: string,
  { name, mark, copy }: EarlierFile,
  { isFollowed = false, stays = false } = {},
): Promise<boolean> {
  const entry = pathBelow(parent, name);
  const path = (isFollowed ? await targetOf(entry) : undefined) ?? entry;
  const now = await entryAt(path);
  if (now === undefined) return false;
  if (copy === undefined) return markOf(now) === mark;
  const kept = pathBelow(keptFolderIn(parent), copy);
  const isEqual = mark.startsWith(`${now.size}:`) && (await hasSameContent(path, kept, now).catch(() => false));
  if (isEqual && !stays) await dropCopy(parent, copy);
  // Another process may have dropped the copy already.
  return isEqual || (markOf(now) === mark && (await entryAt(kept)) === undefined);
}

async function isCopyOf({ parent, name, through }: Candidate, copy: ByteName): Promise<boolean> {
  const [path, kept] = [through ?? pathBelow(parent, name), pathBelow(keptFolderIn(parent), copy)];
  const [now, old] = await Promise.all([entryAt(path), entryAt(kept)]);
  // A hard link to the file would be overwritten with it.
  if (now === undefined || now.size !== old?.size || old.nlink > 1n) return false;
  return hasSameContent(path, kept, now).catch(() => false);
}

async function hasSameContent(path: Buffer, copy: Buffer, stats: BigIntStats): Promise<boolean> {
  if (!stats.isSymbolicLink()) return haveSameBytes(path, copy);
  return (await readlink(path, 'latin1')) === (await readlink(copy, 'latin1'));
}

function entryAt(path: Buffer): Promise<BigIntStats | undefined> {
  return lstat(path, { bigint: true }).catch(() => undefined);
}
