/**
 * Copies the earlier results of a watched task that writes in place. See docs/reference/schedules-and-watches.md, Kept
 * results. The copies lie in the state directory as far as possible, because the task sees all of its output folder.
 *
 * Order of events: `copyBeforeJob` → the task runs → `settleCopies` of task-settling.ts. The command executor calls both,
 * and the watch does for any other executor. Both can be repeated, by either process.
 */
import { fileErrorMessage } from '@reelhost/protocol/internal';
import { markOf } from '../encodes/local-run.js';
import { isDiskError } from '../fs/disk-errors.js';
import type { EarlierFile, KeepOrder, KnownResults, Place, WatchedJob } from '../tasks/watched-job.js';
import { byteName, pathBelow } from './byte-paths.js';
import { placeCopies, roomIn, type Wanted, withinLimits } from './copy-plan.js';
import { inBatches } from './in-batches.js';
import { type Copy, JobCopies } from './job-copies.js';
import { copyToKept, type KeepError, removeIncompleteCopies } from './kept-copies.js';
import { KIND_OF, originRule } from './origins.js';
import { entryAt } from './same-content.js';
import { sweepSpares } from './spare-copies.js';
import { findResults, isClosed } from './task-results.js';
import { copiesOf, deviceOf } from './task-settling.js';

/** A file that is worth a copy. */
interface Candidate extends EarlierFile, Wanted {
  readonly path: Buffer;
  /** The places of the copies of its `parent`. */
  readonly places: JobCopies;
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
 * Copies the results that the job may overwrite, and its input if the order asks for that.
 * @throws if a copy fails that is not spare, see {@link copyFailureText}. The job must then not start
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
  const { out, input, reserveBytes = 0 } = order;
  const report = job.readReport();
  await Promise.all([sweepSpares(job.stateDir, { reserveBytes }), removeIncompleteCopies(job.stateDir, job.id)]);
  for (const parent of [out?.folder, input?.folder].filter((folder) => folder !== undefined))
    await Promise.all([sweepSpares(parent), removeIncompleteCopies(parent, job.id)]);
  const at = Date.now();
  const ofResults = new JobCopies(job, out?.folder ?? '', reserveBytes);
  const results = await resultsOf(order, report?.known ?? order.known, ofResults);
  const inputs = await inputOf(job, order);
  const copies = new Map<Candidate, Copy>();
  // The watch or an earlier attempt may have copied a file already. If it has changed since, both versions stay.
  const earlier = new Map(report?.before?.files.map((file) => [file.name, file]));
  for (const file of [...results, ...inputs]) {
    const last = file.isInput ? report?.before?.input : earlier.get(file.name);
    const [copy] = copiesOf([last]);
    if (last?.mark !== file.mark || copy === undefined || KIND_OF[last.origin] !== KIND_OF[file.origin]) continue;
    if ((await entryAt(file.places.pathOf(copy))) === undefined) continue;
    copies.set(file, copy);
    if (!file.isInput) earlier.delete(file.name);
  }
  const wanted = withinLimits(await withoutClosed([...results, ...inputs])).filter((file) => !copies.has(file));
  if (order.hasLeft) {
    const findEqual = ofResults.equalCopyFinder();
    await inBatches(wanted, async (file) => {
      const copy = file.origin === 'own' ? undefined : await findEqual(file, file.path);
      if (copy !== undefined) copies.set(file, copy);
    });
  }
  const missing = wanted.filter((file) => !copies.has(file));
  const made = await makeCopies(job, missing, reserveBytes, signal);
  let hasDropped = false;
  await inBatches([...made], async ([file, copy]) => {
    const now = dropsOutdated ? await entryAt(file.path) : undefined;
    if (now === undefined || markOf(now) === file.mark) return void copies.set(file, copy);
    await file.places.drop(copy);
    hasDropped = true;
  });
  const stored = (file: Candidate): EarlierFile => {
    const [{ name, mark, origin }, copy] = [file, copies.get(file)];
    return { name, mark, origin, copy: copy?.copy, place: copy?.place };
  };
  const superseded = await ofResults.moveOut(copiesOf([...earlier.values()]));
  const device = out && (await deviceOf(out.folder));
  const before = { at, device, files: results.map(stored), input: inputs.map(stored)[0] };
  const kept = [...(report?.kept ?? []), ...superseded.map((copy) => ofResults.pathOf(copy).toString())];
  job.writeReport({ ...report, before, kept });
  return hasDropped;
}

/** @throws the error of the file system, after it has dropped all of these copies */
async function makeCopies(
  job: WatchedJob,
  files: readonly Candidate[],
  reserveBytes: number,
  signal: AbortSignal | undefined,
): Promise<Map<Candidate, Copy>> {
  const made = new Map<Candidate, Copy>();
  if (files.length === 0) return made;
  const dropAll = async (): Promise<void> => {
    for (const [file, copy] of made) await file.places.drop(copy);
    made.clear();
  };
  const copyAll = async (some: readonly Candidate[], parent: string, place: Place): Promise<void> => {
    const note = (named: KeepError['copies']): void => {
      for (const [at, file] of some.entries()) if (named[at]) made.set(file, { ...file, copy: named[at], place });
    };
    const originals = some.map((file) => ({ ...file.places.originalIn(place, file), through: file.path }));
    await copyToKept(parent, originals, job.id, signal).then(note, async (error: KeepError) => {
      note(error.copies);
      await dropAll();
      throw error.cause;
    });
  };
  const { toState, toKept } = await placeCopies(files, await roomIn(job.stateDir, reserveBytes));
  // A job does not fail because of the state's disk, if the output folder can take the copies.
  await copyAll(toState, job.stateDir, 'state').catch(() => {
    signal?.throwIfAborted();
    for (const file of toState) toKept.push(file);
  });
  for (const parent of new Set(toKept.map((file) => file.parent))) {
    const some = toKept.filter((file) => file.parent === parent);
    await copyAll(some, parent, 'kept');
  }
  return made;
}

async function resultsOf({ out, hasLeft }: KeepOrder, known: KnownResults, places: JobCopies): Promise<Candidate[]> {
  if (out === undefined) return [];
  const [originOf, recorded] = [originRule(known, hasLeft), new Set(known.results)];
  const { results } = await findResults(out, 'before');
  return results.map(({ name, stats, isMain, isLinked, through }) => {
    const [entry, mark] = [pathBelow(out.folder, name), markOf(stats)];
    const origin = originOf(entry, stats);
    const isEdited = origin === 'edited' || (origin === 'inherited' && !recorded.has(mark));
    const isUnlimited = !isLinked && (isEdited || (isMain && (hasLeft || origin === 'inherited')));
    const where = { parent: out.folder, path: through ?? entry, places };
    return { name, mark, origin, ...where, bytes: Number(stats.size), isUnlimited, isInput: false };
  });
}

async function inputOf(job: WatchedJob, { input }: KeepOrder): Promise<Candidate[]> {
  if (input === undefined) return [];
  const name = byteName(input.name);
  const where = { parent: input.folder, path: pathBelow(input.folder, name), places: new JobCopies(job, input.folder) };
  const stats = await entryAt(where.path);
  if (stats?.isFile() !== true) return [];
  const bytes = Number(stats.size);
  return [{ name, mark: markOf(stats), origin: 'own', ...where, bytes, isUnlimited: false, isInput: true }];
}

/** Leaves out files such as another user's key beside a result. The result of an input that has left must be copied. */
async function withoutClosed(files: readonly Candidate[]): Promise<Candidate[]> {
  const isLeftOut = await Promise.all(
    files.map(
      ({ path, origin, isUnlimited }) =>
        (origin === 'edited' || (origin === 'foreign' && !isUnlimited)) && isClosed(path),
    ),
  );
  return files.filter((_, at) => !isLeftOut[at]);
}
