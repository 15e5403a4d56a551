/**
 * Builds the `after` field of an execute message, which says how the dependencies of a job have ended. Results and
 * errors are included as long as they fit, and never in part. The executor can request any that are left out, because
 * the journal keeps a job's dependencies until that job has succeeded.
 */
import { isWithin, quote } from '@reelhost/protocol';
import { findJob, resultOf } from '../lookup.js';
import { hasFailed, isSkipped, type Job } from '../model/job.js';
import type { Peer } from '../model/peer.js';
import { ENVELOPE_BYTES } from '../settings.js';
import type { Core } from '../state.js';
import { mayAccess } from './access.js';
import { errorText } from './job-view.js';

/** The maximum size of an entry of `after`, without its result or error. */
export const DEPENDENCY_BYTES = 128;
/** The limit, in UTF-16 units, for all results and errors in one execute message. Most jobs never read them. */
const MAX_INCLUDED = 131_072;
/** A UTF-16 unit has at most this many bytes in UTF-8. */
const BYTES_PER_UNIT = 3;
/** The JSON nesting levels that remain for an error's details inside an entry of `after`. */
const DETAILS_LEVELS = 29;

export function afterField(core: Core, job: Job, peer: Peer): string {
  if (!peer.wantsResults) return '';
  if (job.definition.after.length === 0) return ',"after":[]';
  let capacity = capacityFor(core, job, peer);
  const entries = job.definition.after.map((id) => {
    const parent = findJob(core, id);
    // Only a damaged journal loses a dependency. If the executor requests its result, it gets an error.
    if (parent === null || parent === 'expired') return `{"job_id":"${id}","state":"discarded","failed":true}`;
    const head = `{"job_id":"${id}","state":"${parent.state}","failed":${hasFailed(parent)}`;
    const outcome = parent.resultBytes > capacity || !mayAccess(core, peer, parent) ? '' : outcomeField(core, parent);
    const included = outcome.length > capacity ? '' : outcome;
    capacity -= included.length;
    return `${head}${historyFields(parent)}${included}}`;
  });
  return `,"after":[${entries.join(',')}]`;
}

function historyFields(parent: Job): string {
  const foreign = parent.foreign === null ? '' : `,"foreign":"${parent.foreign}"`;
  if (isSkipped(parent)) return `,"skipped":true${foreign}`;
  return parent.attempt === parent.spentAttempts ? `,"started":false${foreign}` : foreign;
}

/**
 * Returns how many UTF-16 units of results and errors to include. The message must fit into a frame. The results
 * and errors for all of the executor's slots and prefetched jobs may together use half of `max_unread_bytes`.
 */
function capacityFor({ settings }: Core, job: Job, peer: Peer): number {
  const growth = job.secrets === null || job.secrets === 'missing' ? 0 : job.secrets.growth;
  const taken = ENVELOPE_BYTES + job.argsBytes + growth + job.definition.after.length * DEPENDENCY_BYTES;
  const share = settings.maxUnreadBytes / 2 / (peer.maxConcurrency + peer.prefetch);
  return Math.min(MAX_INCLUDED, settings.extensionMaxFrameBytes / BYTES_PER_UNIT - taken, share / BYTES_PER_UNIT);
}

function outcomeField(core: Core, parent: Job): string {
  const { state, error } = parent;
  if (state === 'completed') return `,"result_json":${quote(resultOf(core, parent))}`;
  return error !== null && isWithin(error.details ?? '{}', DETAILS_LEVELS) ? `,"error":${errorText(error)}` : '';
}
