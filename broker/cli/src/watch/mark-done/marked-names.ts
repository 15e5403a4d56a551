/**
 * Chooses the `{out}` of each file that `--mark-done` records for a task. The file's next job overwrites the results of
 * that name, so a file gets its usual `{out}` only if nothing shows that they may be another file's.
 *
 * Otherwise it never guesses. It reserves every name that may hold the file's result, and gives the file a longer name
 * that has none.
 */

import { keyOf } from '@reelhost/daemon/kept/task-results';
import { type Claim, firstFreeName, longerNameOf, type OutNames, reservation, stemOf } from '../records/out-names.js';
import type { WatchedFile } from '../scan/folder.js';
import type { ResultNames } from './result-names.js';

/** Gives an `{out}` to each of the files that has none yet. All of them must have one output folder. */
export function claimForMarks(files: readonly WatchedFile[], names: OutNames, results: ResultNames): void {
  const byPath = [...new Map(files.map((file) => [file.path, file])).values()];
  // Another watch of the output folder may claim a name first, so repeat this for the files that have lost theirs.
  for (;;) {
    const unnamed = byPath.filter(({ path }) => names.outOf(path) === undefined);
    if (unnamed.length === 0) return;
    names.addAll(chooseClaims(unnamed, names, results));
  }
}

/**
 * Keeps the names that may hold the results of these excluded files from every file that has no `{out}` yet. Call this
 * before `claimForMarks`, so that a marked file with the same stem does not get such a name either.
 */
export function reserveForExcluded(files: readonly string[], names: OutNames, results: ResultNames): void {
  const outs = files.flatMap((name) => [stemOf(name), ...longerResults(name, results)]);
  const keys = new Set(outs.filter((out) => results.mayHave(out) && !names.isTaken(out)).map(keyOf));
  if (keys.size > 0) names.addAll([...keys].map(reservation));
}

/** Returns the file's longer names, such as `a-pdf` and `a-pdf-2`, that may have a result. */
export function longerResults(name: string, results: ResultNames): string[] {
  const longer = longerNameOf(name);
  return [...(longer !== stemOf(name) && results.mayHave(longer) ? [longer] : []), ...results.numbered(longer)];
}

/** The reservations come first, so that a torn write leaves no doubtful name free. */
function chooseClaims(files: readonly WatchedFile[], names: OutNames, results: ResultNames): Claim[] {
  const stems = new Set<string>();
  const doubtful = new Set<string>();
  for (const { name } of files) {
    const stem = keyOf(stemOf(name));
    const longer = longerResults(name, results).map(keyOf);
    if (stems.has(stem) || longer.length > 0 || names.isTaken(stem))
      for (const key of [stem, ...longer]) doubtful.add(key);
    stems.add(stem);
  }
  const given = new Set(stems);
  const isFree = (out: string): boolean => !given.has(keyOf(out)) && !names.isTaken(out) && !results.mayHave(out);
  const claims = [...doubtful].filter((key) => !names.isTaken(key)).map(reservation);
  for (const { path, name, birth } of files) {
    const out = doubtful.has(keyOf(stemOf(name))) ? firstFreeName(name, isFree) : stemOf(name);
    given.add(keyOf(out));
    claims.push({ file: path, out, birth });
  }
  return claims;
}
