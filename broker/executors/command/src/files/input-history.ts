/**
 * Remembers a digest of the files under each input path of a task's latest jobs, so that a later job can detect a
 * change. The history survives a restart. A failure to read or write it never fails a job.
 */
import { mkdirSync, readFileSync } from 'node:fs';
import { dirname } from 'node:path';
import { writeWhole } from '@reelhost/daemon/fs/whole-file';

/** The history's capacity. The path that has been unused for longest is forgotten first. */
const MAX_PATHS = 256;

/** What the latest scan found under one input path. Times are Unix milliseconds. */
export interface Sighting {
  readonly digest: string;
  readonly seenAt: number;
  /** A lower bound for the time of the last change, or 0 if no change is known. */
  readonly changedAt: number;
}

export class InputHistory {
  readonly #sightings: Map<string, Sighting>;

  /** @param file where the history is stored. Only the task's own process writes it */
  constructor(private readonly file?: string) {
    try {
      this.#sightings = new Map(file === undefined ? [] : JSON.parse(readFileSync(file, 'utf8')));
    } catch {
      this.#sightings = new Map();
    }
  }

  /**
   * Records the digest that a scan has found under `path`.
   * @param dateChange called only if the digest has changed; returns the time of that change, which is used if it is
   *   later than the previous scan
   * @returns a lower bound for the time of the path's last change, or 0 if no change is known
   */
  async note(path: string, digest: string, seenAt: number, dateChange: () => Promise<number>): Promise<number> {
    const dated = (this.#sightingOf(path)?.digest ?? digest) === digest ? 0 : await dateChange();
    const last = this.#sightingOf(path) ?? { digest, seenAt, changedAt: 0 };
    // Order the two scan results by time, because scans run in parallel and an earlier one may end later.
    const [older, newer] = seenAt < last.seenAt ? [{ digest, seenAt }, last] : [last, { digest, seenAt }];
    const changedAt = last.digest === digest ? last.changedAt : Math.max(last.changedAt, older.seenAt, dated);
    this.#sightings.delete(path);
    this.#sightings.set(path, { ...newer, changedAt });
    return changedAt;
  }

  save(): void {
    for (const path of [...this.#sightings.keys()].slice(0, -MAX_PATHS)) this.#sightings.delete(path);
    if (this.file === undefined) return;
    try {
      mkdirSync(dirname(this.file), { recursive: true, mode: 0o700 });
      writeWhole(this.file, JSON.stringify([...this.#sightings]), { flush: false });
    } catch {
      // The history remains in memory, and the next job tries to save it again.
    }
  }

  /**
   * Returns the last scan result for a path. It ignores a result that is dated in the future, which would make every
   * job warn of changed inputs after the clock was set back.
   */
  #sightingOf(path: string): Sighting | undefined {
    const sighting = this.#sightings.get(path);
    return sighting && sighting.seenAt <= Date.now() ? sighting : undefined;
  }
}
