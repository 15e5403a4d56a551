/** Decides which outputs of an encode the next one may replace. It never marks a result that its owner has edited. */
import { readdirSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { isBackup, isDiskError, isPlaylist, readOutputMarks } from '@reelhost/daemon/internal';
import { fileMark } from '@reelhost/daemon/local-run';
import { fieldsOf, listOf, numberOf, textOf } from '../client/json-fields.js';
import type { Memo } from './memory.js';

type Fingerprints = Pick<Memo, 'results' | 'inherited'>;

export function outputsOf(result: unknown): { readonly path: string; readonly bytes: number }[] {
  return listOf(fieldsOf(result)['outputs']).map((output) => {
    const { path, bytes } = fieldsOf(output);
    return { path: textOf(path) ?? '', bytes: numberOf(bytes) ?? 0 };
  });
}

/**
 * The marks of the job's outputs that are still as the executor left them. If it has noted none, the size decides.
 * @param known the marks of this name's results so far, which an old job finds in place of its own when a card returns
 */
export function resultFingerprints(stateDir: string, job: string, result: unknown, known: readonly string[]): string[] {
  const noted = readOutputMarks(stateDir, job);
  const ours = new Set([...known, ...(noted ?? [])]);
  return outputsOf(result).flatMap(({ path, bytes }) => {
    const fingerprint = currentFingerprint(path);
    if (fingerprint === undefined) return [];
    return ours.has(fingerprint) || (noted === undefined && fingerprint.startsWith(`${bytes}:`)) ? fingerprint : [];
  });
}

/**
 * The marks of a name after its job has succeeded. A shorter version of a playlist leaves segments behind, which a longer
 * one must replace, so their marks stay for as long as the files do.
 * @param wasOfAnother the earlier results belong to another file, so what remains of them is still owed a backup
 */
export function fingerprintsAfter(
  earlier: Fingerprints,
  own: readonly string[],
  result: unknown,
  wasOfAnother: boolean,
): Fingerprints {
  const paths = outputsOf(result).map(({ path }) => path);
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
      // Its owner may have moved it away already.
      return false;
    }
  };
  return paths.length > 1 && paths.some(isReadablePlaylist);
}

/** Those of `fingerprints` that other files in the folders of the outputs have. A backup does not count, though it keeps its mark. */
function fingerprintsBeside(outputs: readonly string[], fingerprints: readonly string[]): readonly string[] {
  const own = new Set(outputs);
  try {
    const folders = [...new Set(outputs.map(dirname))];
    const paths = folders.flatMap((folder) => readdirSync(folder).map((name) => join(folder, name)));
    const present = new Set(paths.filter((path) => !own.has(path) && !isBackup(path)).map(fileMark));
    return fingerprints.filter((fingerprint) => present.has(fingerprint));
  } catch {
    // A mark without a file does no harm until the next job drops it.
    return fingerprints;
  }
}

/** A result that the disk does not show now stays unmarked, so no later job replaces it. */
function currentFingerprint(path: string): string | undefined {
  try {
    return fileMark(path);
  } catch (error) {
    if (isDiskError(error)) return undefined;
    throw error;
  }
}
