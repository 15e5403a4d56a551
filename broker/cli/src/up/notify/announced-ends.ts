/** Stores which ends of jobs have been announced, so that the next start announces the others, and none twice. */
import { readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { writeWhole } from '@reelhost/daemon/fs/whole-file';
import { fieldsOf, isFields, listOf, numberOf } from '../../core/json-fields.js';
import { END_STATES, type WantedSince } from '../../core/notices.js';

const FILE = 'notify.json';

export interface AnnouncedEnds {
  /**
   * Every job that ended up to this time (Unix ms) has been announced, or needs no notice: its state was not in `on`,
   * or `[notify]` was not configured yet.
   */
  readonly through: number;
  /** The keys of the notices that have been sent for jobs that ended after `through`. */
  readonly later: readonly string[];
  /**
   * For each final state of a job, the time since which the `on` setting of `[notify]` has listed it. A job that ended
   * earlier needs no notice. Releases up to 0.14.0 do not store this field, so their records are read as if `on` had
   * always listed every state.
   */
  readonly wantedSince: WantedSince;
}

/** Reads the stored record, or returns undefined if the file is missing or damaged. */
export function readAnnounced(stateDir: string): AnnouncedEnds | undefined {
  try {
    const stored = fieldsOf(JSON.parse(readFileSync(join(stateDir, FILE), 'utf8')));
    const through = numberOf(stored['through']);
    if (through === null || !Number.isSafeInteger(through)) return undefined;
    const times = stored['wantedSince'];
    const wanted = END_STATES.flatMap((state) => {
      const since = isFields(times) ? numberOf(times[state]) : 0;
      return since === null ? [] : [[state, since] as const];
    });
    return { through, later: listOf(stored['later']).map(String), wantedSince: Object.fromEntries(wanted) };
  } catch {
    return undefined;
  }
}

/** Stores the record, or removes its file if it is undefined. @throws the file system's error */
export function storeAnnounced(stateDir: string, announced: AnnouncedEnds | undefined): void {
  if (announced === undefined) rmSync(join(stateDir, FILE), { force: true });
  else writeWhole(join(stateDir, FILE), JSON.stringify(announced));
}
