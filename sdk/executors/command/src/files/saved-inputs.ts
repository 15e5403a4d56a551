/**
 * Finds when a job's inputs last changed, so that a batch does not mix two versions in silence. A file's change time
 * shows any way of saving it. The history shows what leaves no such time: a removed file, a swapped folder or link.
 */
import { createHash } from 'node:crypto';
import { lstat, realpath } from 'node:fs/promises';
import { dirname, resolve } from 'node:path';
import { isWithin, WARNING_OPENINGS } from '@reelhost/daemon/internal';
import { OUTPUT_RECORD, withoutDelivered } from './earlier-outputs.js';
import type { InputHistory } from './input-history.js';
import type { FoundFile } from './input-scan.js';
import type { InputsDue } from './job-origin.js';
import { outFolderOf, outNameOf } from './out-name.js';
import { shortList } from './output-rule.js';

const MAX_NAMES_SHOWN = 5;

type SeenFile = Pick<FoundFile, 'real' | 'stats'> & { readonly under: { readonly place: string } };

/** Times are Unix milliseconds. */
export interface SeenInputs {
  readonly task: string;
  readonly out: string | undefined;
  readonly files: readonly SeenFile[];
  /** The named paths that lie in no other one. */
  readonly places: readonly string[];
  /** The records of outputs in the input folders. */
  readonly records: readonly string[];
  /** When the scan began. */
  readonly at: number;
}

/** @returns the paths that have changed after they were due, without the task's own outputs */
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

/** The text is the same for all jobs that have met the same change, so a batch prints it once. */
export function savedWarnings(paths: readonly string[]): string[] {
  if (paths.length === 0) return [];
  // The files of an editor or of Git must not crowd out the document.
  const sorted = [...paths].sort((a, b) => a.split('/.').length - b.split('/.').length);
  const names = shortList(sorted, MAX_NAMES_SHOWN).join(', ');
  return [`${WARNING_OPENINGS.changedInputs}${names}; if a batch must have one version, submit it again`];
}

function realFolderOf(out: string): Promise<string> {
  return realpath(outFolderOf(out)).catch(() => resolve(outFolderOf(out)));
}

/** Without inodes, which some file systems number anew at each mount. */
function digestOf(files: readonly SeenFile[]): string {
  const hash = createHash('sha256');
  for (const { real, stats } of files) hash.update(`${real}\0${stats.size} ${stats.mtimeNs}\0`);
  return hash.digest('hex').slice(0, 32);
}

/** When the named path or a folder in it last changed. The folders on the way to `out` change with every delivery. */
async function lastMove(place: string, files: readonly SeenFile[], outFolder: string | undefined): Promise<number> {
  const folders = files.map(({ real }) => dirname(real)).filter((folder) => isWithin(folder, place));
  let latest = 0;
  for (const path of new Set([place, ...folders])) {
    if (outFolder && isWithin(outFolder, path)) continue;
    latest = Math.max(latest, pastTime((await lstat(path, { bigint: true }).catch(() => undefined))?.ctimeMs));
  }
  return latest;
}

/** A time in the future comes from another clock, such as a file server's, and says nothing. */
function pastTime(ms = 0n): number {
  return ms > Date.now() ? 0 : Number(ms);
}
