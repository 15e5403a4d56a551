/**
 * Runs `reelhost watch --mark-done`, which records as done each file that the watch would take. It starts no host, and
 * changes no watched file and no result.
 *
 * Order of events: all watches are locked → each listing records the files that have gone or were exchanged → the files
 * of tasks get their `{out}` → the marks are stored. So a killed run can be repeated, and leaves no mark without the
 * records that protect other files' results.
 */
import { join } from 'node:path';
import { fileErrorMessage } from '@reelhost/protocol/internal';
import { isFolder } from '../../config/paths.js';
import { CommandError, ExitCode, usage } from '../../exit-codes.js';
import { printNotice } from '../../terminal/terminal.js';
import { configuredWatches, unknownTaskWarning } from '../configured-watches.js';
import { feedOf } from '../jobs/feed.js';
import { formerFolderOf } from '../records/former-records.js';
import type { Memo } from '../records/memory.js';
import { stemOf } from '../records/out-names.js';
import { Records } from '../records/records.js';
import { lockForMarks, type Release } from '../records/watch-lock.js';
import { stateFilesOf, stateFolderOf } from '../records/watch-state.js';
import { reporterFor, skippedText } from '../reporter.js';
import { NEEDS_SUBFOLDERS, type Skipped, type WatchedFile } from '../scan/folder.js';
import { expectedPaths, knowsResults, requireOwnOut, resolvePaths, type Setup } from '../setup.js';
import type { WatchOptions } from '../watch-options.js';
import { EarlierRecords } from './earlier-records.js';
import { type FindMissing, missingOutputs } from './encode-outputs.js';
import { claimForMarks, longerResults, reserveForExcluded } from './marked-names.js';
import { ResultNames } from './result-names.js';

/** The flags that describe a watch. Without any of them, the folder's `[[watch]]` tables do. */
const WATCH_FLAGS = ['out', 'preset', 'command', 'task', 'args', 'ext', 'exclude', 'subfolders'] as const;

const UNFINISHED_ELSEWHERE = "another watch's job for a file of this name, size and time has failed or is unfinished";
const UNFINISHED_ALIKE = 'a job for a file of this name and size has failed or is unfinished';

/** What is to be marked for one watch. */
interface Plan {
  readonly setup: Setup;
  readonly records: Records;
  readonly results: ResultNames;
  /** Undefined unless the watch encodes, and the names of its outputs are known. */
  readonly findMissing: FindMissing | undefined;
  readonly files: readonly WatchedFile[];
  /** Those of `files` that have the base name and the size of a failed or unfinished record. */
  readonly doubtful: readonly WatchedFile[];
  /** Those of `files` that no record shows as done, and whose encode would get the same name as another file's. */
  readonly namesakes: ReadonlySet<WatchedFile>;
  /** The files whose record shows a failed or unfinished job. */
  readonly skipped: readonly WatchedFile[];
  /** The files that equal a failed or unfinished record of another watch, and no done one. */
  readonly unfinished: readonly WatchedFile[];
  /** The files and folders that cannot be read. Once they can, the watch runs their files again. */
  readonly unreadable: readonly Skipped[];
  /** The subfolders that are not entered. A watch with `--subfolders` runs their files again. */
  readonly folders: readonly Skipped[];
  readonly excluded: readonly string[];
}

/** @throws CommandError */
export async function markDone({ dryRun = false, ...flags }: WatchOptions): Promise<number> {
  // `--retry` is for the watch that follows. Here it would turn the records of failed jobs into unfinished ones.
  const options = { ...flags, retry: false, attached: false };
  const isDescribed = WATCH_FLAGS.some((flag) => options[flag] !== undefined);
  if (isDescribed && (options.command ?? options.preset ?? options.task) === undefined) {
    const bare = 'only a bare "reelhost watch FOLDER --mark-done" uses the [[watch]] tables of the configuration';
    throw usage(`give either --preset NAME, --task NAME, or a command, as for the watch; ${bare}`);
  }
  const watches = isDescribed ? [options] : await configuredWatches(options);
  const setups: Setup[] = [];
  for (const each of watches) setups.push(await setupOf(each, dryRun));
  const locks = new Map<string, Release>();
  try {
    for (const setup of dryRun ? [] : setups) {
      const { lock } = stateFilesOf(setup);
      if (!locks.has(lock)) locks.set(lock, await lockForMarks(setup));
    }
    const earlier = new EarlierRecords([stateFolderOf(options), formerFolderOf(options) ?? []].flat());
    const plans: Plan[] = [];
    for (const setup of setups) plans.push(await planOf(setup, earlier, dryRun));
    for (const plan of plans) claimOutNames(plan, plans);
    for (const plan of plans) mark(plan, dryRun, await unknownTaskWarning(plan.setup.options));
  } finally {
    for (const release of locks.values()) release();
  }
  return ExitCode.done;
}

async function setupOf(options: WatchOptions, isDryRun: boolean): Promise<Setup> {
  const parts = { feed: feedOf(options), options, reporter: reporterFor(options) };
  if (!isDryRun) return { ...parts, ...(await resolvePaths(parts)) };
  // A dry run must neither create the output folder nor record that the watched folder is missing.
  const paths = expectedPaths(options);
  if (!isFolder(paths.folder)) throw usage(`${paths.folder} is not a folder; create it first`);
  requireOwnOut(paths);
  return { ...parts, ...paths };
}

async function planOf(setup: Setup, earlier: EarlierRecords, isDryRun: boolean): Promise<Plan> {
  const records = new Records(setup, isDryRun);
  const files: WatchedFile[] = [];
  const skipped: WatchedFile[] = [];
  const unfinished: WatchedFile[] = [];
  const scan = records.list([]);
  for (const file of scan.files.toSorted((a, b) => (a.name < b.name ? -1 : 1))) {
    const memo = records.memory.of(file.name);
    if (memo !== undefined && memo.state !== 'done') skipped.push(file);
    else if (memo?.identity === records.identities.of(file)) continue;
    else if (earlier.outcomeOf(file) === 'unfinished') unfinished.push(file);
    else files.push(file);
  }
  const doubtful = files.filter((file) => earlier.resemblesUnfinished(file));
  const unreadable = scan.skipped.filter(({ isUnreadable }) => isUnreadable);
  const folders = scan.skipped.filter(({ reason }) => reason === NEEDS_SUBFOLDERS);
  const results = new ResultNames(setup.out);
  const findMissing = setup.feed.template && (await missingOutputs(setup.feed.template, setup.out));
  const stems = new Map<string, number>();
  for (const { name } of setup.feed.template ? scan.files : [])
    stems.set(stemOf(name), (stems.get(stemOf(name)) ?? 0) + 1);
  const namesakes = new Set(
    files.filter((file) => (stems.get(stemOf(file.name)) ?? 0) > 1 && earlier.outcomeOf(file) === 'none'),
  );
  const lists = { files, doubtful, namesakes, skipped, unfinished, unreadable, folders, excluded: scan.excluded };
  return { setup, records, results, findMissing, ...lists };
}

/** Includes the files of the other tasks with this output folder, because they compete for the same names. */
function claimOutNames({ setup, records: { outNames }, results }: Plan, all: readonly Plan[]): void {
  if (outNames === undefined) return;
  const competitors = all.filter((plan) => plan.setup.feed.overwrites && plan.setup.out === setup.out);
  // An unfinished file may have the result of an earlier version, which no other file may take for its own.
  const files = competitors.flatMap((plan) => [...plan.files, ...plan.unfinished]);
  outNames.refresh();
  // A file that one watch excludes may be marked for another, or have its `{out}` from an earlier job.
  const marked = new Set(files.map(({ path }) => path));
  const isUnnamed = (path: string): boolean => !marked.has(path) && outNames.outOf(path) === undefined;
  const excluded = competitors.flatMap((plan) => plan.excluded.filter((name) => isUnnamed(join(setup.folder, name))));
  reserveForExcluded(excluded, outNames, results);
  claimForMarks(files, outNames, results);
}

function mark(plan: Plan, dryRun: boolean, taskWarning: string | undefined): void {
  const { setup, records, files, doubtful, skipped, unfinished, unreadable, folders } = plan;
  const { folder, out, feed, reporter } = setup;
  const notices = [
    ...(knowsResults(setup) ? files.flatMap((file) => missingResultWarning(file, plan) ?? []) : []),
    ...skipped.map(({ name }) => `note: ${name} is not marked, because its last job has failed or is unfinished`),
    ...unfinished.map(({ name }) => `note: ${name} is not marked, because ${UNFINISHED_ELSEWHERE}`),
    ...doubtful.map(
      ({ name }) => `warning: ${name} is marked, although ${UNFINISHED_ALIKE}; if it needs a job, touch it`,
    ),
    ...unreadable.map(
      ({ file, reason }) => `warning: ${file} is not marked, because ${reason}; make it readable, and mark again`,
    ),
    ...folders.map((each) => skippedText(each, setup.options.isConfigured)),
    ...(taskWarning === undefined ? [] : [taskWarning]),
  ];
  try {
    if (files.length > 0) records.memory.addAll(files.map((file) => memoOf(file, records)));
  } catch (cause) {
    const problem = `cannot write ${stateFilesOf(setup).memory}: ${fileErrorMessage(cause)}`;
    throw new CommandError(ExitCode.unhealthy, `${problem}; check that disk, and mark again`, { cause });
  }
  for (const { name } of dryRun ? files : []) reporter.report({ event: 'markable', file: name });
  for (const line of notices) printNotice(line);
  const counts = { marked: files.length, skipped: skipped.length + unfinished.length };
  reporter.report({ event: 'marked', folder, out, command: feed.title, ...counts, dryRun });
}

function missingResultWarning(file: WatchedFile, plan: Plan): string | undefined {
  const { setup, records, results, findMissing, namesakes } = plan;
  const { name, path } = file;
  const warning = (detail: string): string =>
    `warning: ${name} has no result in ${setup.out}${detail}; once it is marked, it gets a job only if you save or touch it`;
  const missing = findMissing?.(file);
  if (missing?.length) return warning(` named ${missing.join(' or ')}`);
  const outName = records.outNames?.outOf(path) ?? stemOf(name);
  if (missing !== undefined || results.has(outName)) {
    const doubt = `its result may be that of another file named ${outName}.*; if it needs a job, touch it`;
    return namesakes.has(file) ? `warning: ${name} is marked, although ${doubt}` : undefined;
  }
  const isInDoubt = outName !== stemOf(name) && (results.has(stemOf(name)) || longerResults(name, results).length > 0);
  return isInDoubt
    ? `warning: ${name} has no result under its {out}, ${outName}; those with a similar name may be another file's, and stay`
    : warning('');
}

/** Keeps what the file's earlier record knows about its results and about the task. */
function memoOf(file: WatchedFile, { memory, identities }: Records): Memo {
  const { name, birth, inode, mark } = file;
  const known = memory.of(name);
  const now = Date.now();
  return {
    name,
    identity: identities.of(file),
    birth,
    inode,
    mark,
    begunAt: now,
    state: 'done',
    attempt: 0,
    // All existing jobs are for earlier versions, so a version that is restored later must not find its old job.
    supersededUpTo: Math.max(now, known?.supersededUpTo ?? 0),
    results: known?.results ?? [],
    inherited: known?.inherited,
    madeDuring: known?.madeDuring,
    edit: known?.edit,
    // No job has replaced the results of the file that has gone, so their backup stays due.
    wasDone: memory.hasGone(name) ? true : undefined,
    neverRan: known === undefined ? true : known.neverRan,
  };
}
