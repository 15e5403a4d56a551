/**
 * Replaces the command of a job that may start at any moment. `reelhost edit` never writes the order's file `command`.
 * It stages the new command in the file `edit`, and a rename then commits it. The executor tries the same rename before
 * it reads the command. So whichever of the two is faster, `command` holds what the attempt runs.
 *
 * A killed `reelhost edit` leaves staged commands. Each counts only until its job starts another attempt, so `jobs` and
 * the executor agree on it, whoever retries the job (see `readStagedCommand`).
 */
import { renameSync, rmSync } from 'node:fs';
import { writeWhole } from '../fs/whole-file.js';
import { flushFolderSync } from '../platform/flush.js';
import { type OrderedCommand, orderFile, ordersFolder } from './command-order.js';

/** Stores the command of the job's next attempt. @throws the error of the file system */
export function stageEdit(stateDir: string, jobId: string, command: OrderedCommand): void {
  writeWhole(orderFile(stateDir, jobId, 'edit'), JSON.stringify(command));
}

/**
 * Makes the staged command, if there is one, the job's command. The rename replaces only this job's name of a file that
 * a schedule or a batch shares. Call it only if the job's next attempt began, or will begin, after {@link stageEdit}.
 * @throws the error of the file system
 */
export function commitEdit(stateDir: string, jobId: string): void {
  try {
    renameSync(orderFile(stateDir, jobId, 'edit'), orderFile(stateDir, jobId, 'command'));
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return;
    throw error;
  }
  flushFolderSync(ordersFolder(stateDir));
}

/** Removes the staged command, unless it has been committed. */
export function discardEdit(stateDir: string, jobId: string): void {
  rmSync(orderFile(stateDir, jobId, 'edit'), { force: true });
  flushFolderSync(ordersFolder(stateDir));
}
