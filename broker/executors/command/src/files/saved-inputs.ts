/**
 * Finds when a job's inputs last changed, so that a batch of jobs does not silently use two versions of an input. A
 * file's change time (ctime) shows that it was saved, however the program saved it. The history of earlier scans
 * (input-history.ts) shows the changes that update no input file's ctime: a removed file, or a swapped folder or link.
 */
import { createHash } from 'node:crypto';
import { lstat, realpath } from 'node:fs/promises';
import { dirname, resolve } from 'node:path';
import { WARNING_OPENINGS } from '@reelhost/daemon/output/warnings';
import { isWithin } from '@reelhost/daemon/tasks/task-sandbox';
import { OUTPUT_RECORD, withoutDelivered } from './earlier-outputs.js';
import type { InputHistory } from './input-history.js';
import type { FoundFile } from './input-scan.js';
import type { InputsDue } from './job-origin.js';
import { outFolderOf, outNameOf } from './out-name.js';
import { shortList } from './output-rule.js';

const MAX_NAMES_SHOWN = 5;

type SeenFile = Pick<FoundFile, 'real' | 'stats'> & { readonly under: { readonly place: string } };

/** The result of scanning a job's inputs. Times are Unix milliseconds. */
export interface SeenInputs {
  readonly task: string;
  readonly out: string | undefined;
  readonly files: readonly SeenFile[];
  /** The input paths that the user has named, except those that lie inside another one. */
  readonly places: readonly string[];
  /** The paths of the output records (earlier-outputs.ts) in the input folders. */
  readonly records: readonly string[];
  /** When the scan began. */
  readonly at: number;
}

/** Lists the inputs that have changed after the times in `due`, except the task's own outputs. */
export async function savedSince(due: InputsDue, seen: SeenInputs, history: InputHistory): Promise<string[]> {
  const outFolder = seen.out && (await realFolderOf(seen.out));
  const made = await Promise.all(due.outs.map(async (out) => `${await realFolderOf(out)}/${outNameOf(out)}`));
  const isNewer = ({ real, stats }: SeenFile): boolean => {
    const time = pastTime(stats.ctimeMs);
    return time > due.all || (time > due.others && !made.some((out) => real.startsWith(out)));
  };
  const records = outFolder ? [...seen.records, `${outFolder}/${OUTPUT_RECORD}`] : seen.records;
  const byPlace = new Map<string, SeenFile[]>(seen.places.map((place) => [place, []]));
  for (const file of await withoutDelivered(seen.task, seen.files, records)) byPlace.get(file.under.place)?.push(file);
  const saved: string[][] = [];
  for (const [place, files] of byPlace) {
    const changedAt = await history.note(place, digestOf(files), seen.at, () => lastMove(place, files, outFolder));
    const newer = files.filter(isNewer).map(({ real }) => real);
    saved.push(newer.length === 0 && changedAt > due.all ? [place] : newer);
  }
  history.save();
  return [...new Set(saved.flat())];
}

/**
 * Builds the warning about changed inputs. It is equal for all jobs that saw the same change, so a batch prints it
 * once.
 */
export function savedWarnings(paths: readonly string[]): string[] {
  if (paths.length === 0) return [];
  // List hidden files last, so that an editor's or Git's files do not push the user's own files out of the short list.
  const sorted = [...paths].sort((a, b) => a.split('/.').length - b.split('/.').length);
  const names = shortList(sorted, MAX_NAMES_SHOWN).join(', ');
  return [`${WARNING_OPENINGS.changedInputs}${names}; if a batch must have one version, submit it again`];
}

function realFolderOf(out: string): Promise<string> {
  return realpath(outFolderOf(out)).catch(() => resolve(outFolderOf(out)));
}

/** Hashes the paths, sizes and times of files. It omits inodes, which some file systems renumber at each mount. */
function digestOf(files: readonly SeenFile[]): string {
  const hash = createHash('sha256');
  for (const { real, stats } of files) hash.update(`${real}\0${stats.size} ${stats.mtimeNs}\0`);
  return hash.digest('hex').slice(0, 32);
}

/**
 * Returns when the input path `place`, or a folder in it, last changed. It skips the output folder and its parents,
 * because delivering outputs changes those.
 */
async function lastMove(place: string, files: readonly SeenFile[], outFolder: string | undefined): Promise<number> {
  const folders = files.map(({ real }) => dirname(real)).filter((folder) => isWithin(folder, place));
  let latest = 0;
  for (const path of new Set([place, ...folders])) {
    if (outFolder && isWithin(outFolder, path)) continue;
    latest = Math.max(latest, pastTime((await lstat(path, { bigint: true }).catch(() => undefined))?.ctimeMs));
  }
  return latest;
}

/**
 * Returns the time as a number, or 0 if it is in the future and so comes from another clock, such as a file server's.
 */
function pastTime(ms = 0n): number {
  return ms > Date.now() ? 0 : Number(ms);
}
