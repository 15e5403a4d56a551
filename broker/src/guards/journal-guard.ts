/**
 * Checks that the journal is still at its path, records the position of its log (WAL), and limits the size of both.
 *
 * The WAL cannot shrink while another process keeps a read transaction open. While the WAL exceeds `max_wal_bytes`, the
 * broker refuses new work, but running jobs may still end.
 */
import { statSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { RetentionClock } from '@reelhost/daemon/host/retention-clock';
import type { Logger } from '@reelhost/daemon/log/daemon-log';
import { Refusal } from '@reelhost/daemon/process/refusal';
import type { Maintenance } from '../journal/maintenance.js';
import type { OpenedJournal } from '../journal/opening.js';
import { DamagedJournalError } from '../journal/schema.js';
import type { Degradation, MaintenanceTask } from './housekeeping.js';

export class JournalGuard implements MaintenanceTask {
  readonly everyMs = 250;
  readonly #inode: number | null;
  /** How many consecutive checks have found the journal removed or replaced. */
  #movedTimes = 0;

  /** `onLost` is called if the journal is gone, empty or taken over by another broker. The process must then end. */
  constructor(
    private readonly opened: OpenedJournal,
    private readonly degradation: Degradation,
    private readonly log: Logger,
    private readonly onLost: (error: Error) => void,
  ) {
    this.#inode = statOf(opened.path)?.ino ?? null;
  }

  /** Whether the file at the journal's path is still the one that was opened. */
  get inPlace(): boolean {
    return statOf(this.opened.path)?.ino === this.#inode;
  }

  run(): void {
    const { path } = this.opened;
    if (statOf(path)?.size === 0) {
      // The journal was emptied, so stop now. The next start replaces it with a new one, and any job accepted before
      // then would be lost too.
      return this.onLost(new DamagedJournalError(`${path} was emptied while it was in use`));
    }
    const { inPlace } = this;
    const message = `${path} was removed or replaced while it was in use; start the broker again`;
    this.degradation.report('journal', inPlace ? null : { code: 'journal_error', message });
    // Count the journal as moved only after two checks in a row. While its whole folder is being removed, a single
    // check may find the folder without the journal.
    this.#movedTimes = inPlace || statOf(dirname(path)) === undefined ? 0 : this.#movedTimes + 1;
    // If the journal is gone but its folder exists, exit, so that the next start can create a journal there.
    const isMoved = this.#movedTimes === 2;
    const lost = isMoved ? new Refusal('journal.moved', message) : this.opened.journal.takenOver();
    if (lost !== null) this.onLost(lost);
    else this.noteUse();
  }

  /** Records the WAL's current position in `broker.sqlite.in-use`, so that a start after a crash can detect a loss. */
  noteUse(): void {
    const { mark, instance, generation } = this.opened;
    try {
      mark.note(instance, generation);
    } catch (error) {
      this.log.debug({ event: 'journal.mark_failed', reason: (error as Error).message });
    }
  }
}

/** Returns undefined if the path is missing or inaccessible. */
function statOf(path: string): { readonly ino: number; readonly size: number } | undefined {
  try {
    return statSync(path, { throwIfNoEntry: false });
  } catch {
    return undefined;
  }
}

/** Refuses new work while the WAL exceeds `maxBytes`. `shrink` checkpoints the WAL as far as is possible now. */
export function walGuard(
  path: string,
  maxBytes: number,
  shrink: () => void,
  degradation: Degradation,
): MaintenanceTask {
  const isTooLarge = (): boolean => (statSync(path, { throwIfNoEntry: false })?.size ?? 0) > maxBytes;
  return {
    everyMs: 250,
    run: () => {
      if (isTooLarge()) shrink();
      const message = `another process reads the journal for a long time: ${path} has more than ${maxBytes} bytes`;
      degradation.report('wal', isTooLarge() ? { code: 'journal_error', message } : null);
    },
  };
}

/** The pause before retention continues, when its last run has left work undone. */
const SLICE_PAUSE_MS = 40;
/**
 * The usual interval between retention runs. It is short, because a session can fill the journal quickly: each of its
 * jobs can have megabytes of arguments.
 */
const PAUSE_MS = 1000;

export function retention(
  maintenance: Maintenance,
  stateDir: string,
  degradation: Degradation,
  log: Logger,
): MaintenanceTask {
  const clock = new RetentionClock(join(stateDir, 'broker.clock'));
  const task = {
    everyMs: PAUSE_MS,
    get hasBacklog(): boolean {
      return this.everyMs < PAUSE_MS;
    },
    run: () => {
      task.everyMs = PAUSE_MS;
      // Removing jobs also writes to the WAL, so skip retention while the WAL is too large.
      if (degradation.has('wal')) return;
      try {
        if (maintenance.slice(clock.now(), () => performance.now())) task.everyMs = SLICE_PAUSE_MS;
      } catch (error) {
        log.warn({ event: 'journal.maintenance_failed', reason: (error as Error).message });
      }
    },
  };
  return task;
}
