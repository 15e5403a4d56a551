/** Handles `cancel`. The job's end is durable before the executor is asked to stop. */

import { abort, abortSteps, stepInterruption } from '../dispatch/settlement.js';
import { isAttemptEnding } from '../dispatch/step-owners.js';
import { hasEnded, runsNow } from '../jobs/executions.js';
import { jobText } from '../jobs/job-view.js';
import { markForeign } from '../jobs/ownership.js';
import { findJob } from '../lookup.js';
import type { Execution } from '../model/execution.js';
import { isFinal, type Job } from '../model/job.js';
import type { Peer } from '../model/peer.js';
import { after, type Core, type RequestOf, refuse, reply } from '../state.js';
import { executionsWithin, isStillStopping } from '../steps/step-records.js';
import { noteCancel, noteUndelivered } from '../steps/unfinished-steps.js';

/**
 * Handles `cancel`. A second cancel of the same job succeeds too. A request with the `cancel_id` of an earlier cancel
 * does not end a job that has been retried since.
 */
export function cancelJob(core: Core, peer: Peer, request: RequestOf<'cancel'>): void {
  const { job_id: id, wait_ms: waitMs, request_id: requestId } = request;
  const job = findJob(core, id);
  if (job === null && request.undelivered === true) noteUndelivered(core, peer, null, request.step);
  if (job === null) return refuse(core, peer, request, 'not_found', `there is no job ${id}`);
  if (job === 'expired') return refuse(core, peer, request, 'cancel_rejected', 'the job is finished');
  if (job.cancelId === request.cancel_id && job.state !== 'cancelled') return confirm(core, peer, requestId, job, true);
  if (request.undelivered === true) noteUndelivered(core, peer, job);
  else noteCancel(core, peer, job);
  if (job.state === 'completed' || job.state === 'discarded') {
    return refuse(core, peer, request, 'cancel_rejected', `the job is ${job.state}`);
  }
  if (request.if_waiting === true && runsNow(core, job)) {
    return refuse(core, peer, request, 'cancel_rejected', 'the job is running', ',"reason":"running"');
  }
  const executions = executionsWithin(core, job);
  let isStopped = !executions.some((execution) => execution.connection === null && !hasEnded(core, execution));
  if (!isFinal(job.state)) {
    job.cancelId = request.cancel_id ?? job.cancelId;
    // Mark the job if a user other than the owner cancels it. By timing the cancel, that user chooses where the job's
    // output is cut off.
    if (peer.isForeign) markForeign(core, job, 'cancelled');
    // If the cancel comes from the step's own parent job, treat it as an interruption, so that the parent's next
    // attempt may continue the step's work. A parent's script sends such a cancel when a signal ends it, for example.
    if (peer.withinJob === job.step?.parent) abortSteps(core, [job], stepInterruption('its parent has stopped it'));
    else abort(core, job);
  }
  const answer = (): void => confirm(core, peer, requestId, job, isStopped && !isStillStopping(core, job));
  const running = new Set(executions.filter(({ executionId }) => core.executions.has(executionId)));
  if (running.size === 0 || waitMs === 0) return answer();
  const onEnd = (execution: Execution, stopped: boolean): void => {
    isStopped &&= stopped;
    running.delete(execution);
    if (running.size > 0) return;
    timer.cancel();
    answer();
  };
  const timer = after(core, waitMs, () => {
    for (const { cancels } of running) cancels.delete(onEnd);
    answer();
  });
  peer.outstanding.add(requestId);
  for (const { cancels } of running) cancels.add(onEnd);
}

function confirm(core: Core, peer: Peer, requestId: string, job: Job, isStopped: boolean): void {
  // `stopped` belongs to the protocol extension `reelhost.1`, so other clients do not get it.
  const more = peer.extension ? `,"stopped":${isStopped}` : '';
  const isEnding = job.step !== null && peer.withinJob !== null && isAttemptEnding(core, peer.withinJob);
  const fields = `,"status":"${job.state}","job":${jobText(core, peer, job, false)}${more}`;
  reply(core, peer, 'cancelled', requestId, isEnding ? `${fields},"parent_ending":true` : fields);
}
