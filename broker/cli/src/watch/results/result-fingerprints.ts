/**
 * Fingerprints the outputs of an encode, so that the file's next encode may replace them. A result that its owner has
 * edited gets no fingerprint, but its name is recorded like any other.
 */
import { readdirSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { fileMark } from '@reelhost/daemon/encodes/local-run';
import { readOutputMarks } from '@reelhost/daemon/encodes/output-marks';
import { isBackup } from '@reelhost/daemon/fs/backups';
import { isDiskError } from '@reelhost/daemon/fs/disk-errors';
import { isPlaylist } from '@reelhost/daemon/fs/playlist-file';
import { RecentListings } from '@reelhost/daemon/fs/recent-listings';
import { nameMarkOf } from '@reelhost/daemon/kept/origins';
import { fieldsOf, listOf, numberOf, textOf } from '../../core/json-fields.js';
import type { Memo } from '../records/memory.js';

type Fingerprints = Pick<Memo, 'results' | 'inherited'>;

/** The fingerprints of the files in large output folders, by folder. */
const recent = new RecentListings<Set<string>>();

export function outputsOf(result: unknown): { readonly path: string; readonly bytes: number }[] {
  return listOf(fieldsOf(result)['outputs']).map((output) => {
    const { path, bytes } = fieldsOf(output);
    return { path: textOf(path) ?? '', bytes: numberOf(bytes) ?? 0 };
  });
}

/**
 * Returns the names of the job's outputs, and the fingerprints of those that nobody has edited since. If the executor
 * has stored no fingerprints, an output counts as unedited if it has the size given in `result`.
 * @param known the fingerprints of other jobs' results for this file name. An output that matches one is unedited too,
 *   because such a job may have rewritten it. That happens when a file leaves the folder, returns and reuses its old
 *   job
 */
export function resultFingerprints(stateDir: string, job: string, result: unknown, known: readonly string[]): string[] {
  const noted = readOutputMarks(stateDir, job);
  const ours = new Set([...known, ...(noted ?? [])]);
  return outputsOf(result).flatMap(({ path, bytes }) => {
    const fingerprint = currentFingerprint(path);
    if (fingerprint === undefined) return [];
    const isUnedited = ours.has(fingerprint) || (noted === undefined && fingerprint.startsWith(`${bytes}:`));
    return isUnedited ? [fingerprint, nameMarkOf(path)] : nameMarkOf(path);
  });
}

/**
 * Returns the output fingerprints to store after a job has succeeded. If the job wrote a shorter playlist than the last
 * one, some old segments remain on disk. Their fingerprints are kept too, so that a later job may overwrite them.
 * @param own the fingerprints of this job's outputs
 * @param wasOfAnother whether the old segments came from another file with this name, and so still need a backup
 */
export function fingerprintsAfter(
  earlier: Fingerprints,
  own: readonly string[],
  result: unknown,
  wasOfAnother: boolean,
): Fingerprints {
  const paths = outputsOf(result).map(({ path }) => path);
  for (const folder of new Set(paths.map(dirname))) for (const fingerprint of own) recent.get(folder)?.add(fingerprint);
  const left = earlier.results.length > 0 && hasPlaylist(paths) ? fingerprintsBeside(paths, earlier.results) : [];
  const results = [...new Set([...own, ...left])];
  const pendingBackups = new Set([...(earlier.inherited ?? []), ...(wasOfAnother ? left : [])]);
  const inherited = results.filter((fingerprint) => pendingBackups.has(fingerprint));
  return { results, inherited: inherited.length > 0 ? inherited : undefined };
}

function hasPlaylist(paths: readonly string[]): boolean {
  const isReadablePlaylist = (path: string): boolean => {
    try {
      return isPlaylist(path);
    } catch {
      // The owner may already have moved the output away.
      return false;
    }
  };
  return paths.length > 1 && paths.some(isReadablePlaylist);
}

/**
 * Returns the `fingerprints` that match a file in the outputs' folders. A recent listing may still have those of the
 * files that the job has replaced, which a later job drops.
 */
function fingerprintsBeside(outputs: readonly string[], fingerprints: readonly string[]): readonly string[] {
  try {
    const listings = [...new Set(outputs.map(dirname))].map((folder) => recent.get(folder) ?? fingerprintsIn(folder));
    return fingerprints.filter((fingerprint) => listings.some((present) => present.has(fingerprint)));
  } catch {
    // Keep all fingerprints, because one that matches no file is harmless, and the next job drops it.
    return fingerprints;
  }
}

/** Ignores backups, although they keep the fingerprint of their original. */
function fingerprintsIn(folder: string): Set<string> {
  const startedAt = performance.now();
  const names = readdirSync(folder).filter((name) => !isBackup(name));
  const present = new Set(names.flatMap((name) => fileMark(join(folder, name)) ?? []));
  recent.offer(folder, present, { entries: names.length, ms: performance.now() - startedAt });
  return present;
}

/** Returns undefined if a disk error prevents reading the result's metadata. No later job then replaces the result. */
function currentFingerprint(path: string): string | undefined {
  try {
    return fileMark(path);
  } catch (error) {
    if (isDiskError(error)) return undefined;
    throw error;
  }
}
