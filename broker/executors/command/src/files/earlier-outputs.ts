/**
 * Distinguishes a task's earlier outputs from the user's own files when `out` lies inside an input folder. A hidden
 * file beside `out`, the output record, has a line for each delivered file. A file that has no line, or has changed
 * since its delivery, is the user's.
 */
import { hash } from 'node:crypto';
import type { BigIntStats } from 'node:fs';
import { constants, lstat, open, readdir, readFile, realpath } from 'node:fs/promises';
import { dirname } from 'node:path';
import { isBackup, nameBeforeBackup } from '@reelhost/daemon/fs/backups';
import { outFolderOf, outNameOf } from './out-name.js';

export const OUTPUT_RECORD = '.reelhost-outputs';
/** Flags for opening the output record safely, because a link or a FIFO may have been put at its path. */
const PLAIN_FILE = constants.O_NOFOLLOW | constants.O_NONBLOCK;
const MAX_VERDICTS = 50_000;
const verdicts = new Map<string, boolean>();

/**
 * The task and the `out` of the job that made an output. Jobs that have both in common recognize each other's outputs.
 */
export interface Work {
  readonly task: string;
  readonly out: string;
}

interface Entry {
  readonly real: string;
  readonly stats: BigIntStats;
}

/**
 * Adds a line to the output record for each staged file. Call it before the files move, so that a crash leaves no
 * delivered file unrecorded. It never throws, because a missing line only makes a later job refuse to replace the file.
 * @param from the staging folder
 * @param to the folder of `out`
 */
export async function recordOutputs(work: Work, from: string, to: string): Promise<void> {
  try {
    let lines = '\n';
    for (const name of await readdir(from, { recursive: true })) {
      const stats = await lstat(`${from}/${name}`, { bigint: true });
      if (stats.isFile()) lines += `${lineOf(work, name, stats)}\n`;
    }
    const flags = constants.O_WRONLY | constants.O_CREAT | constants.O_APPEND | PLAIN_FILE;
    const record = await open(`${to}/${OUTPUT_RECORD}`, flags, 0o600);
    await record
      .write(lines)
      .then(() => record.sync())
      .finally(() => record.close());
  } catch {
    // Ignore the error, because a missing line only makes a later job refuse to replace the file.
  }
}

/**
 * Filters out the files that the task has delivered, for any `out`.
 * @param records the paths of the records to search; a missing record counts as empty
 */
export async function withoutDelivered<Each extends Entry>(
  task: string,
  files: readonly Each[],
  records: readonly string[],
): Promise<readonly Each[]> {
  const byFolder = new Map<string, ReadonlySet<string>>();
  for (const record of new Set(records))
    byFolder.set(record.slice(0, -OUTPUT_RECORD.length), new Set(await linesIn(record).catch(() => [])));
  return files.filter(({ real, stats }) => {
    for (let at = 1; at > 0; at = real.indexOf('/', at) + 1) {
      const lines = byFolder.get(real.slice(0, at));
      if (lines?.size && isDelivered(lines, task, { real, stats }, at)) return false;
    }
    return true;
  });
}

/**
 * Whether the output record lists this file. The answer is cached for each version of a file, which is safe because a
 * file is recorded before it is delivered.
 * @param at the index in `real` at which the recorded name begins
 */
function isDelivered(lines: ReadonlySet<string>, task: string, { real, stats }: Entry, at: number): boolean {
  const key = `${task}\0${real}\0${at} ${stats.size} ${stats.mtimeNs} ${stats.ctimeNs}`;
  const verdict = verdicts.get(key) ?? hasLine(lines, task, unhidden(real).slice(at), stats);
  if (verdicts.size >= MAX_VERDICTS) verdicts.clear();
  verdicts.set(key, verdict);
  return verdict;
}

/**
 * Whether the output record lists this file for any `out`. The record's lines are hashes that do not reveal `out`, so
 * this tries each prefix of the file's first path component.
 */
function hasLine(lines: ReadonlySet<string>, task: string, name: string, stats: BigIntStats): boolean {
  for (let length = `${name}/`.indexOf('/'); length >= 0; length -= 1)
    if (isRecorded(lines, { task, out: name.slice(0, length) }, name, stats)) return true;
  return false;
}

export class EarlierOutputs {
  #hasLeftOut = false;
  readonly #folder: Promise<string | undefined>;
  #lines = new Set<string>();
  #recordBytes = 0;

  constructor(private readonly work: Work) {
    this.#folder = realpath(outFolderOf(work.out)).then(
      (real) => (real === '/' ? real : `${real}/`),
      () => undefined,
    );
  }

  /**
   * Filters the task's earlier outputs out of a folder's entries. It reads the output record after the entries were
   * listed, because other jobs may deliver files meanwhile.
   * @param entries the entries of one folder
   * @param named the real paths of the job's inputs. If one of them is a folder of earlier outputs, nothing in that
   *   folder is filtered out
   */
  async without<Each extends Entry>(entries: readonly Each[], named: ReadonlySet<string>): Promise<readonly Each[]> {
    const folder = await this.#folder;
    if (folder === undefined) return entries;
    const out = folder + outNameOf(this.work.out);
    const mayBeOutput = ({ real, stats }: Entry): boolean => stats.isFile() && unhidden(real).startsWith(out);
    const first = entries.find(mayBeOutput);
    if (first === undefined) return entries;
    for (let at = dirname(first.real); at.length > out.length; at = dirname(at)) if (named.has(at)) return entries;
    await this.#read(folder + OUTPUT_RECORD).catch(() => undefined);
    const kept = entries.filter(
      (each) =>
        !(
          mayBeOutput(each) && isRecorded(this.#lines, this.work, unhidden(each.real).slice(folder.length), each.stats)
        ),
    );
    this.#hasLeftOut ||= kept.length < entries.length;
    return kept;
  }

  /**
   * Warns if earlier outputs were left out of the job's inputs, because the program may need one, such as a checkpoint.
   * The text is the same for all jobs, so a batch prints it once.
   */
  get warnings(): string[] {
    if (!this.#hasLeftOut) return [];
    const advice = 'if the program reads them, name them as inputs; otherwise put out beside the input folders';
    return [`not sent as inputs: this task's earlier outputs for the same out; ${advice}`];
  }

  async #read(record: string): Promise<void> {
    const { size } = await lstat(record);
    if (size === this.#recordBytes) return;
    this.#lines = new Set(await linesIn(record));
    this.#recordBytes = size;
  }
}

/**
 * Whether a line of the output record matches the file. The backup of an output matches too, because it keeps the
 * output's size and time.
 */
function isRecorded(lines: ReadonlySet<string>, work: Work, name: string, stats: BigIntStats): boolean {
  const names = isBackup(name) ? [name, nameBeforeBackup(name)] : [name];
  return names.some((each) => lines.has(lineOf(work, each, stats)));
}

/** Removes the leading dot from the name of a hidden backup, so that it begins like the output's name. */
function unhidden(path: string): string {
  return isBackup(path) ? path.replace(/\/\.(?=[^/]*$)/, '/') : path;
}

function lineOf({ task, out }: Work, name: string, { size, mtimeNs }: BigIntStats): string {
  return hash('sha256', `${task}\0${outNameOf(out)}\0${name}\0${size}\0${mtimeNs}`).slice(0, 32);
}

async function linesIn(record: string): Promise<string[]> {
  return (await readFile(record, { encoding: 'latin1', flag: PLAIN_FILE })).split('\n');
}
