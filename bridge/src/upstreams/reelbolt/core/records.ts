/** Writes the journal's rows for assignments, and reads those and the rows for cancelled work. */
import { RESTART_MARGIN_MS } from '../../../core/upstream.js';
import type { Assignment, CancelledWork } from './state.js';

/**
 * Serialises a job for the journal. It omits the fields that apply only to the current connection. It also omits the
 * running and queued ops, because the gateway requests them again after a reconnect.
 */
export function writeAssignment(job: Assignment): string {
  const session = job.session === null ? null : { ...job.session, state: 'reopening', dir: '' };
  const ending = job.ending === null ? null : { ...job.ending, sent: null, closeAnswer: undefined, cutOff: undefined };
  return JSON.stringify({ ...job, op: null, parked: [], lastResponse: null, session, ending });
}

/** Reads a row that {@link writeAssignment} of this or an earlier version wrote. The journal rejects newer layouts. */
export function readAssignment(text: string): Assignment {
  const job: Assignment = JSON.parse(text);
  return { ...job, parked: [], leaseUntil: job.leaseUntil - RESTART_MARGIN_MS };
}

export function readRow(text: string): Assignment | CancelledWork {
  const row: Assignment | CancelledWork = JSON.parse(text);
  return 'rejectUntil' in row ? row : readAssignment(text);
}
