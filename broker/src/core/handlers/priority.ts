/** Handles `set_priority`. The job's definition keeps its original priority, so a repeated `enqueue` still matches. */

import { runsNow } from '../jobs/executions.js';
import { findJob } from '../lookup.js';
import { isFinal } from '../model/job.js';
import type { Peer } from '../model/peer.js';
import { type Core, type RequestOf, refuse, reply } from '../state.js';
import { countSteps, openSteps } from '../steps/step-records.js';

export function setPriority(core: Core, peer: Peer, request: RequestOf<'set_priority'>): void {
  const { job_id: id, priority } = request;
  const job = findJob(core, id);
  if (job === null) return refuse(core, peer, request, 'not_found', `there is no job ${id}`);
  if (job !== 'expired' && job.step !== null) {
    const text = `it is a step; change the priority of its job ${job.step.root}`;
    return refuse(core, peer, request, 'priority_rejected', text, ',"reason":"step"');
  }
  // A running job's priority may change only if the job has steps, because they inherit it.
  if (job === 'expired' || (runsNow(core, job) && countSteps(core, job) === 0) || isFinal(job.state)) {
    const reason = job !== 'expired' && job.state === 'executing' ? 'running' : 'finished';
    return refuse(core, peer, request, 'priority_rejected', `the job is ${reason}`, `,"reason":"${reason}"`);
  }
  if (priority !== job.priority) {
    for (const each of [job, ...openSteps(job)]) {
      core.lanes.setPriority(each, priority);
      core.records.jobs.add(each);
    }
    core.dispatchWanted = true;
  }
  reply(core, peer, 'priority_set', request.request_id, `,"job_id":"${id}","priority":${priority}`);
}
