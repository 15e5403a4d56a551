/** Reports the free disk space to the core, and refuses new work while the disk is full. See {@link SpaceReserve}. */
import type { Logger } from '@reelhost/daemon/log/daemon-log';
import type { Input } from '../core/index.js';
import type { SpaceReserve } from '../state/space-reserve.js';
import type { Degradation, MaintenanceTask, Problem } from './housekeeping.js';

/** Reports the free space to the core whenever it has changed. */
export function spaceMeter(reserve: SpaceReserve, take: (input: Input) => void, log: Logger): MaintenanceTask {
  let last: number | null = null;
  return {
    everyMs: 250,
    run: () => {
      try {
        const freeBytes = reserve.freeBytes();
        if (freeBytes !== last) take({ kind: 'spaceMeasured', freeBytes });
        last = freeBytes;
      } catch (error) {
        log.debug({ event: 'space.unknown', reason: (error as Error).message });
      }
    },
  };
}

/**
 * Returns a maintenance task that refuses new work while the disk is too full for the reserve file and its margin. That
 * file sets space aside for the results of running jobs. `shrinkWal` frees space by truncating the journal's WAL.
 */
export function diskGuard(reserve: SpaceReserve, degradation: Degradation, shrinkWal: () => void): MaintenanceTask {
  return {
    everyMs: 5000,
    run: () => {
      // Check the reserve even if the broker has written nothing, because another program may have filled the disk.
      if (degradation.has('disk')) shrinkWal();
      degradation.report('disk', reserveProblem(reserve));
    },
  };
}

function reserveProblem(reserve: SpaceReserve): Problem | null {
  try {
    return reserve.take() && reserve.missingBytes() === 0 ? null : spaceShortage(reserve);
  } catch (error) {
    // E.g. no file descriptor was free, or the whole state directory is gone.
    return { code: 'journal_error', message: (error as Error).message };
  }
}

export function spaceShortage(reserve: SpaceReserve): Problem {
  const missing = Math.ceil(reserve.missingBytes() / 1_048_576);
  return { code: 'disk_full', message: `the disk of ${reserve.directory} is full: ${missing} MiB more are needed` };
}
