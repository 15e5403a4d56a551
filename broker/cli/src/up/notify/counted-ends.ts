/**
 * Stores how many jobs have ended since the last `idle` notice, so that the next notice has the right counts even after
 * a restart of the host.
 */
import { readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { writeWhole } from '@reelhost/daemon/fs/whole-file';
import { fieldsOf, numberOf } from '../../core/json-fields.js';
import { countsOf, type EndTally } from '../../core/notices.js';

const FILE = 'notify-idle.json';

export interface CountedEnds extends EndTally {
  /**
   * The counts cover the jobs that ended up to this time (Unix ms). At the next start, the broker is asked for the jobs
   * that ended later.
   */
  readonly through: number;
}

/** Reads the stored counts, or returns undefined if the file is missing or damaged. */
export function readCounted(stateDir: string): CountedEnds | undefined {
  try {
    const stored = fieldsOf(JSON.parse(readFileSync(join(stateDir, FILE), 'utf8')));
    const through = numberOf(stored['through']);
    if (through === null || !Number.isSafeInteger(through)) return undefined;
    const counts = countsOf((state) => numberOf(fieldsOf(stored['counts'])[state]) ?? 0);
    const ids = Object.entries(fieldsOf(stored['firstIds'])).map(([state, id]) => [state, String(id)]);
    return { through, counts, firstIds: Object.fromEntries(ids) };
  } catch {
    return undefined;
  }
}

/** Stores the counts, or removes their file if they are undefined. @throws the file system's error */
export function storeCounted(stateDir: string, counted: CountedEnds | undefined): void {
  if (counted === undefined) rmSync(join(stateDir, FILE), { force: true });
  else writeWhole(join(stateDir, FILE), JSON.stringify(counted));
}
