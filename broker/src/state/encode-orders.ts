/**
 * Removes the files of encodes in `orders/`, each together with its job. A stored token goes as soon as its job has
 * succeeded. The fingerprints of a watched encode's outputs outlast `remove`, and go with the job's tombstone.
 */
import { lstatSync, rmSync } from 'node:fs';
import { jobFile, listJobFiles, removeLocalOrder } from '@reelhost/daemon/encodes/local-run';
import { removeOutputMarks } from '@reelhost/daemon/encodes/output-marks';
import { LOCAL_RUN_TASK } from '@reelhost/protocol/internal';
import type { StoredState } from '../core/index.js';
import type { Journal } from '../journal/journal.js';

/** How long a file without a job is left alone, because its job may be about to be enqueued. */
const SUBMITTED_WITHIN_MS = 3_600_000;

export function removeToken(stateDir: string, jobId: string): void {
  rmSync(jobFile(stateDir, jobId, 'token'), { force: true });
}

/** Removes the files of a job or a tombstone that retention forgets. */
export function forgetEncode(stateDir: string, jobId: string): void {
  removeLocalOrder(stateDir, jobId);
  removeOutputMarks(stateDir, jobId);
}

/** Removes what a crash, a killed submitter or an earlier release has left. Call it at the broker's start. */
export function sweepEncodes(
  stateDir: string,
  journal: Pick<Journal, 'missingAmong' | 'succeededAmong'>,
  { jobs }: Pick<StoredState, 'jobs'>,
): void {
  // Take the unfinished jobs from the loaded state, because a damaged index could report them as missing.
  const unfinished = new Set(jobs.flatMap(({ id, definition }) => (definition.task === LOCAL_RUN_TASK ? id : [])));
  // A folder of pipes does not name its job, so it stays while any encode may need it.
  const files = listJobFiles(stateDir).filter(({ id, kind }) =>
    kind === '' ? unfinished.size === 0 : kind !== 'marks' && !unfinished.has(id),
  );
  const missing = journal.missingAmong([...new Set(files.map(({ id }) => id))]);
  for (const { id, path } of files) {
    const writtenAt = missing.has(id) ? lstatSync(path, { throwIfNoEntry: false })?.mtimeMs : undefined;
    if (writtenAt !== undefined && Date.now() - writtenAt > SUBMITTED_WITHIN_MS)
      rmSync(path, { force: true, recursive: true });
  }
  const withToken = files.flatMap(({ id, kind }) => (kind === 'token' ? id : []));
  for (const id of journal.succeededAmong(withToken)) removeToken(stateDir, id);
}
