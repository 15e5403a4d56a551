/**
 * The journal's files: whether they are in their place, how far the log (WAL) has come, and how large both may grow.
 *
 * While another process reads an old state, the log cannot shrink. Above its bound the broker refuses new work; running
 * jobs may still end. New work is taken again as soon as the reader is gone.
 */
import { statSync } from 'node:fs';
import { dirname, join } from 'node:path';
import type { Logger } from '@reelhost/daemon';
import { RetentionClock } from '@reelhost/daemon/internal';
import { Refusal } from '@reelhost/daemon/refusal';
import type { Maintenance } from '../journal/maintenance.js';
import type { OpenedJournal } from '../journal/opening.js';
import { DamagedJournalError } from '../journal/schema.js';
import type { Degradation, MaintenanceTask } from './housekeeping.js';

export class JournalGuard implements MaintenanceTask {
  readonly everyMs = 250;
  readonly #inode: number | null;
  /** How often in a row the file was not in its place. */
  #movedTimes = 0;

  /** `onLost`: the file is gone or empty, or another broker has it. The process must end. */
  constructor(
    private readonly opened: OpenedJournal,
    private readonly degradation: Degradation,
    private readonly log: Logger,
    private readonly onLost: (error: Error) => void,
  ) {
    this.#inode = statOf(opened.path)?.ino ?? null;
  }

  /** Whether the journal is still the file that was opened. */
  get inPlace(): boolean {
    return statOf(this.opened.path)?.ino === this.#inode;
  }

  run(): void {
    const { path } = this.opened;
    if (statOf(path)?.size === 0) {
      // The next start sets it aside. Every job that is accepted until then would be lost as well.
      return this.onLost(new DamagedJournalError(`${path} was emptied while it was in use`));
    }
    const { inPlace } = this;
    const message = `${path} was removed or replaced while it was in use; start the broker again`;
    this.degradation.report('journal', inPlace ? null : { code: 'journal_error', message });
    // Twice, because a folder that is being removed is there for a moment without its files.
    this.#movedTimes = inPlace || statOf(dirname(path)) === undefined ? 0 : this.#movedTimes + 1;
    // The next start makes a journal there.
    const isMoved = this.#movedTimes === 2;
    const lost = isMoved ? new Refusal('journal.moved', message) : this.opened.journal.takenOver();
    if (lost !== null) this.onLost(lost);
    else this.noteUse();
  }

  /** Writes down how far the log has come. */
  noteUse(): void {
    const { mark, instance, generation } = this.opened;
    try {
      mark.note(instance, generation);
    } catch (error) {
      this.log.debug({ event: 'journal.mark_failed', reason: (error as Error).message });
    }
  }
}

/** Undefined when there is nothing, or nothing can be seen. */
function statOf(path: string): { readonly ino: number; readonly size: number } | undefined {
  try {
    return statSync(path, { throwIfNoEntry: false });
  } catch {
    return undefined;
  }
}

/** `shrink` moves the log into the journal, as far as that is possible now. */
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

/** Between two slices when there is more to do. */
const SLICE_PAUSE_MS = 40;
/** A session whose orders have megabytes each writes a lot in a second. */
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
      // Forgetting writes as well: not while the WAL must not grow.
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
