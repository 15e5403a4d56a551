/** The rows of the bridge's journal: assignments and cancelled work. */
import { RESTART_MARGIN_MS } from '../../../core/upstream.js';
import type { Assignment, CancelledWork } from './state.js';

/** What is worth keeping. The gateway asks again for the running op, and what belongs to a connection ends with it. */
export function writeAssignment(job: Assignment): string {
  const session = job.session === null ? null : { ...job.session, state: 'reopening', dir: '' };
  const ending = job.ending === null ? null : { ...job.ending, sent: null, closeAnswer: undefined, cutOff: undefined };
  return JSON.stringify({ ...job, op: null, parked: [], lastResponse: null, session, ending });
}

/** Reads what {@link writeAssignment} wrote, also in an earlier version. The journal guards the layout. */
export function readAssignment(text: string): Assignment {
  const job: Assignment = JSON.parse(text);
  return { ...job, parked: [], leaseUntil: job.leaseUntil - RESTART_MARGIN_MS };
}

/** A bridge up to 0.4.0 opens this journal too and takes every row for a job. It drops one whose lease has ended. */
export function writeCancelledWork(rowId: string, work: CancelledWork): string {
  return JSON.stringify({ ...work, jobId: rowId, leaseUntil: 0, session: null });
}

export function readRow(text: string): Assignment | CancelledWork {
  const row: Assignment | CancelledWork = JSON.parse(text);
  return 'rejectUntil' in row ? row : readAssignment(text);
}
