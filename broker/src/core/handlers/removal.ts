/**
 * Handles `remove`: drops the arguments, result and output of a finished job. Its id stays as a tombstone until
 * retention forgets it, so a repeated `enqueue` never runs the job a second time.
 */

import { wholeOfQueue } from '@reelhost/protocol';
import { isRemoteWork } from '@reelhost/protocol/internal';
import { dependentsFinder } from '../jobs/dependencies.js';
import { isUnreported } from '../jobs/holds.js';
import { canFlushOutcomes } from '../jobs/pacing.js';
import { tombstoneJob } from '../jobs/tombstones.js';
import { findDurableJob } from '../lookup.js';
import { hasFailed, isFinal, type Job } from '../model/job.js';
import type { Peer } from '../model/peer.js';
import { type Core, log, type RequestOf, refuse, reply } from '../state.js';
import { recordedSteps } from '../steps/step-records.js';

type Fault = readonly [reason: string, text: string];

export function removeJob(core: Core, peer: Peer, request: RequestOf<'remove'>): void {
  const { job_id: id } = request;
  const job = findDurableJob(core, id);
  if (job === null) return refuse(core, peer, request, 'not_found', `there is no job ${id}`);
  const fault = removalFault(core, peer, job);
  if (fault !== null) return refuse(core, peer, request, 'remove_rejected', fault[1], `,"reason":"${fault[0]}"`);
  if (job !== 'expired') {
    for (const each of [...recordedSteps(core, id), job]) tombstoneJob(core, each);
    log(core, 'debug', 'job.removed', { jobId: id });
  }
  reply(core, peer, 'removed', request.request_id, `,"job_id":"${id}"`);
}

function removalFault(core: Core, peer: Peer, job: Job | 'expired'): Fault | null {
  if (peer.isForeign) return ['owner_only', "only the host's owner can remove jobs"];
  if (job === 'expired') return null;
  const { task, queue, sessionId } = job.definition;
  if (isRemoteWork(task, queue, sessionId))
    return ['remote', 'it belongs to a session or a remote server, which may still ask for its result'];
  if (wholeOfQueue(queue) !== undefined) return ['part', 'it is a part of another job'];
  if (!isFinal(job.state)) return ['unfinished', 'it has not finished; cancel it first'];
  if ([...core.holds.values()].some((hold) => isUnreported(hold, job.id)))
    return ['still_running', 'its last run has not stopped yet; try again when it has'];
  const withSteps = [job, ...recordedSteps(core, job.id)];
  if (!canFlushOutcomes(core, withSteps))
    return ['needed', 'a waiting client has yet to read its outcome; try again when it has'];
  const dependentsOf = dependentsFinder(core);
  for (const dependent of withSteps.flatMap(({ id }) => [...dependentsOf(id)])) {
    if (!isFinal(dependent.state)) return ['needed', `the unfinished job ${dependent.id} depends on it`];
    if (hasFailed(dependent)) return ['needed', `a retry of job ${dependent.id} would need it; remove that job first`];
  }
  return null;
}
