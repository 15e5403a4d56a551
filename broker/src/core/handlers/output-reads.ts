/** Handles `read_output`. It decides who may read and whether more output can come; an effect reads the files. */
import { rawMemberOf } from '@reelhost/protocol/internal';
import { keptJob, resultOf } from '../lookup.js';
import { isFinal, type Job } from '../model/job.js';
import type { Peer } from '../model/peer.js';
import { type Core, type RequestOf, refuse } from '../state.js';
import { isStillStopping } from '../steps/step-records.js';

export function readOutput(core: Core, peer: Peer, request: RequestOf<'read_output'>): void {
  if (peer.isForeign) {
    const text = "only the host's owner can read the output of jobs";
    return refuse(core, peer, request, 'output_rejected', text, ',"reason":"owner_only"');
  }
  const job = keptJob(core, peer, request, request.job_id);
  if (job === null) return;
  if (job.definition.sessionId !== null) {
    const text = 'jobs of sessions keep no output, which could hold presigned URLs';
    return refuse(core, peer, request, 'output_rejected', text, ',"reason":"session"');
  }
  const { request_id: requestId, cursor } = request;
  // A cancelled job's program may still print while it stops.
  const isOver = isFinal(job.state) && !isStillStopping(core, job);
  core.effects.push({
    kind: 'readOutput',
    to: peer.id,
    requestId,
    jobId: job.id,
    cursor,
    isOver,
    isStep: job.step !== null,
    wasNotKept: isOver && cursor === '' && reportsLostOutput(core, job),
  });
}

/** Whether the job's outcome says that its executor could not store the output of its program. */
function reportsLostOutput(core: Core, job: Job): boolean {
  const text = job.state === 'completed' ? resultOf(core, job) : job.error?.details;
  return text?.startsWith('{') === true && rawMemberOf(text, 'outputNotKept') !== undefined;
}
