/** Reads the error of a job whose executor has died. */

import { fieldsOf, textOf } from '../../core/json-fields.js';
import { enclosingJob } from '../caller/enclosing-job.js';

const DEATHS: readonly unknown[] = ['executor_lost', 'interrupted_too_often'];

/** Returns the last lines of the dead executor's standard error, or null for any other error. */
export function lastExecutorLines(error: unknown): string | null {
  const { type, traceback } = fieldsOf(error);
  return DEATHS.includes(type) ? textOf(traceback) : null;
}

/**
 * Removes a dead executor's last lines from an error if this command runs within a job, because a job's output may go
 * to a gateway.
 */
export function shownError<Failure>(error: Failure): Failure {
  return enclosingJob() === undefined || lastExecutorLines(error) === null ? error : { ...error, traceback: undefined };
}
