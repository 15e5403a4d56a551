/**
 * Selects the ffmpeg releases whose option tables an argv is checked against. Each release is a column of the generated
 * tables. An argv for a release between two known ones must be safe in both. For a build without a release number (a
 * git snapshot) it must be safe in all releases, or in all from 5.1 on if the build's name dates it to 2023 or later.
 */
import { FILTER_VERSIONS } from './tables/filters.js';

/**
 * Returns the major and minor number of a release, or undefined for a build without them
 * (`N-47683-g0e8eb07980-static`).
 */
export function releaseOf(version: string): readonly [number, number] | undefined {
  const match = /^\s*n?(\d+)\.(\d+)/.exec(version);
  return match === null ? undefined : [Number(match[1]), Number(match[2])];
}

/** Returns the indexes in FILTER_VERSIONS of the versions for which an argv must be safe. */
export function columnsFor(version: string): readonly number[] {
  const all = FILTER_VERSIONS.map((_, index) => index);
  const release = releaseOf(version);
  if (release === undefined) return isRecentSnapshot(version) ? all.slice(FILTER_VERSIONS.indexOf('5.1')) : all;
  const rank = ([major, minor]: readonly [number, number]): number => major * 1000 + minor;
  const ranks = FILTER_VERSIONS.map((label) => rank(releaseOf(label) ?? [0, 0]));
  const own = rank(release);
  const exact = ranks.indexOf(own);
  if (exact >= 0) return [exact];
  const above = ranks.findIndex((known) => known > own);
  if (above < 0) return [ranks.length - 1];
  return above === 0 ? [0] : [above - 1, above];
}

/**
 * Whether a snapshot dates from 2023 or later. Snapshots name their revision (`N-121234-g…`; revision 110000 is of
 * March 2023, after 6.0) or their day (`2024-09-01-git-…`).
 */
function isRecentSnapshot(version: string): boolean {
  const revision = /^N-(\d+)-g/.exec(version)?.[1];
  const year = /^(\d{4})-\d\d-\d\d-git/.exec(version)?.[1];
  return Number(revision ?? 0) >= 110_000 || Number(year ?? 0) >= 2023;
}
