/**
 * Settles the copies that task-copies.ts has made before a job: it drops those that are equal to their files, and moves
 * the lasting and edited ones to the output folder.
 *
 * If the input has left, equal copies stay, because the task may only have queued the job that overwrites the files. Such
 * a copy of a file that the watch did not make becomes spare, so that it is not published with the results.
 */
import { stat } from 'node:fs/promises';
import { dirname } from 'node:path';
import { markOf } from '../encodes/local-run.js';
import type { EarlierFile, KeepOrder, KeepReport, KnownResults, Origin, WatchedJob } from '../tasks/watched-job.js';
import { type ByteName, byteName, pathBelow, shownPath } from './byte-paths.js';
import { inBatches } from './in-batches.js';
import { type Copy, JobCopies } from './job-copies.js';
import { nameMarkOf } from './origins.js';
import { entryAt, hasSameContent, isCopyOf } from './same-content.js';
import { limitSpares } from './spare-copies.js';
import { findResults, type ResultPlace, targetOf } from './task-results.js';

interface JobEnd {
  readonly hasFailed?: boolean;
  /** When the job ended, if that was a while ago. A later change of a file is not the job's. */
  readonly endedAt?: number | undefined;
}

/** A file's times come from a clock that lags by up to one tick of the kernel. */
const CLOCK_TICK_MS = 20;

/**
 * Settles a job's copies, and records which files it has made. Call it only when the task can no longer write. Never
 * throws: after an error, the remaining copies stay.
 */
export async function settleCopies(
  job: WatchedJob,
  { out, input, hasLeft, reserveBytes }: KeepOrder,
  { hasFailed = false, endedAt }: JobEnd = {},
): Promise<void> {
  const { before, ...report } = job.readReport() ?? { kept: [] };
  if (before === undefined) return;
  let { inputCopy } = report;
  if (input !== undefined && before.input?.copy !== undefined) {
    const [beside, copy] = [new JobCopies(job, input.folder), { ...before.input, copy: before.input.copy }];
    if (await isAsBefore(pathBelow(input.folder, copy.name), copy, beside)) await beside.drop(copy);
    else {
      inputCopy ??= beside.pathOf(copy).toString();
      if (!hasFailed) await limitSpares(input.folder, [copy.copy]);
    }
  }
  if (out === undefined) return job.writeReport({ ...report, inputCopy });
  const to = endedAt ?? Date.now();
  const copies = new JobCopies(job, out.folder, reserveBytes);
  const unchanged = new Set<ByteName>();
  const equal: Copy[] = [];
  await inBatches(before.files, async (file) => {
    if (!(await isAsBefore(await resultPath(out, file.name), file, copies))) return;
    unchanged.add(file.name);
    // The input may have left after the copy was made.
    for (const copy of copiesOf([file]))
      if (hasLeft && file.origin !== 'own')
        equal.push(file.origin === 'edited' ? { ...copy, origin: 'inherited' } : copy);
      else await copies.drop(copy);
  });
  const changed = before.files.filter(({ name }) => !unchanged.has(name));
  const replaced: Copy[] = [];
  const isReachable = before.device === (await deviceOf(out.folder));
  for (const left of isReachable ? await copies.leftovers() : [])
    ((await isCopyOf(await resultPath(out, left.name), copies.pathOf(left))) ? equal : replaced).push(left);
  const named = await copies.moveOut([...replaced, ...copiesOf(changed)], isReachable);
  const staysForGood = ({ origin, place }: Copy): boolean => origin === 'inherited' || place === undefined;
  await copies.moveOut(equal.filter(staysForGood), isReachable);
  const spares = await copies.makeSpare(equal.filter((copy) => !staysForGood(copy)));
  await copies.limit([...named, ...spares], hasFailed);
  const uncopied = changed.filter(({ copy, origin }) => copy === undefined && origin !== 'own');
  job.writeReport({
    known: await knownAfter(out, before, unchanged, { to, endedAt }),
    kept: [...report.kept, ...named.map((copy) => copies.pathOf(copy).toString())],
    uncopied: uncopied.map(({ name }) => shownPath(out.folder, name)),
    inputCopy,
  });
}

export function copiesOf(files: readonly (EarlierFile | undefined)[]): Copy[] {
  return files.flatMap((file) => (file?.copy === undefined ? [] : { ...file, copy: file.copy }));
}

/** Identifies a folder's disk, so that no copy moves into the mount point of a disk that has gone. */
export async function deviceOf(folder: string): Promise<number | undefined> {
  return (await stat(folder).catch(() => undefined))?.dev;
}

async function knownAfter(
  out: ResultPlace,
  before: NonNullable<KeepReport['before']>,
  unchanged: ReadonlySet<ByteName>,
  { to, endedAt }: { to: number; endedAt: number | undefined },
): Promise<KnownResults> {
  const after = await findResults(out, 'after').catch(() => ({ results: [], isFresh: true }));
  const earlier = new Map(before.files.map(({ name, origin }) => [name, origin]));
  const marks: Record<Origin, string[]> = { own: [], edited: [], inherited: [], foreign: [] };
  const names: Record<Origin, string[]> = { own: [], edited: [], inherited: [], foreign: [] };
  for (const { name, stats } of after.results) {
    const was = earlier.get(name) ?? 'foreign';
    let origin: Origin = 'own';
    // A file that the job has rewritten with the same bytes still holds what its owner, or another input, has put there.
    if (unchanged.has(name)) origin = was;
    else if (endedAt !== undefined && stats.ctimeMs > endedAt) origin = was === 'own' ? 'edited' : was;
    marks[origin].push(markOf(stats));
    names[origin].push(nameMarkOf(pathBelow(out.folder, name)));
  }
  const inherited = [...marks.inherited, ...names.inherited];
  const except = [...marks.foreign, ...marks.edited];
  return {
    results: [...marks.own, ...names.own, ...names.edited, ...inherited],
    inherited: inherited.length > 0 ? inherited : undefined,
    madeDuring: after.isFresh ? undefined : { from: before.at - CLOCK_TICK_MS, to, except },
  };
}

/** A link beside `{out}` stands for its target. */
async function resultPath(out: ResultPlace, name: ByteName): Promise<Buffer> {
  const entry = pathBelow(out.folder, name);
  return (dirname(name) === dirname(byteName(out.name)) ? await targetOf(entry) : undefined) ?? entry;
}

/** Whether the file at `path` is as it was. Without a copy, its fingerprint decides. */
async function isAsBefore(path: Buffer, { mark, copy, place }: EarlierFile, copies: JobCopies): Promise<boolean> {
  const now = await entryAt(path);
  if (now === undefined) return false;
  if (copy === undefined) return markOf(now) === mark;
  const kept = copies.pathOf({ copy, place });
  if (mark.startsWith(`${now.size}:`) && (await hasSameContent(path, kept, now))) return true;
  // Another process may have dropped or moved the copy already.
  return markOf(now) === mark && (await entryAt(kept)) === undefined;
}
