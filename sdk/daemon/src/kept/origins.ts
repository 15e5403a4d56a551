/** Tells whose an existing result is, and so how long its copy stays. */
import { hash } from 'node:crypto';
import type { BigIntStats } from 'node:fs';
import { markOf } from '../encodes/local-run.js';
import type { KnownResults, Origin } from '../tasks/watched-job.js';
import type { CopyKind } from './kept-copies.js';

export const KIND_OF: Readonly<Record<Origin, CopyKind>> = {
  own: 'spare',
  edited: 'edited',
  inherited: 'lasting',
  foreign: 'lasting',
};

/** Returns the entry of `KnownResults.results` that records a result's absolute path. It equals no fingerprint. */
export function nameMarkOf(path: string | Buffer): string {
  return `@${hash('sha256', path, 'base64url').slice(0, 12)}`;
}

/**
 * Returns what is known after a job whose writes were not recorded, as when it was cancelled. A changed result may be
 * that job's remains. Its copy is then lasting, because as an edited one it would push out a correction.
 */
export function afterUnrecordedJob(known: KnownResults): KnownResults {
  const names = known.results.filter((mark) => mark.startsWith('@'));
  return names.length === 0 ? known : { ...known, inherited: [...new Set([...(known.inherited ?? []), ...names])] };
}

/** Returns a function that tells whose the file at an absolute path is. */
export function originRule(
  { results, inherited, madeDuring }: KnownResults,
  hasLeft: boolean,
): (path: string | Buffer, stats: BigIntStats) => Origin {
  const [own, left, foreign] = [new Set(results), new Set(inherited), new Set(madeDuring?.except)];
  const isDuring = (ms: bigint): boolean => madeDuring !== undefined && madeDuring.from <= ms && ms <= madeDuring.to;
  return (path, stats) => {
    const [mark, name] = [markOf(stats), nameMarkOf(path)];
    if (left.has(mark) || (left.has(name) && !own.has(mark))) return 'inherited';
    const mayBeNew = !foreign.has(mark);
    // A tool such as `cp -p` gives a new file an old modification time.
    const isUnedited = own.has(mark) || (mayBeNew && (isDuring(stats.mtimeMs) || isDuring(stats.ctimeMs)));
    if (!isUnedited && !own.has(name) && !(mayBeNew && isDuring(stats.birthtimeMs))) return 'foreign';
    if (hasLeft) return 'inherited';
    return isUnedited ? 'own' : 'edited';
  };
}
