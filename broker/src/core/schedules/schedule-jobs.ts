/**
 * Creates the jobs of a schedule, for a firing or for a `run_schedule` request. Such a request never changes the
 * schedule's times, and its job never has the id of a firing, because that firing would then create no job.
 */

import { submissionJobId } from '@reelhost/protocol';
import { assumedSubmitter, labelsOf, scheduleOrderId, withOrderMark } from '@reelhost/protocol/internal';
import { admit, createJob } from '../handlers/submission.js';
import { jobText } from '../jobs/job-view.js';
import { withTaskRetries } from '../jobs/task-retries.js';
import { findJob } from '../lookup.js';
import { definitionOf, type Job } from '../model/job.js';
import type { Peer } from '../model/peer.js';
import type { Schedule } from '../model/schedule.js';
import { refuseNewWork } from '../new-work.js';
import { type Core, log, type RequestOf, refuse, refuseFull, reply } from '../state.js';
import { activeJobIds } from './views.js';

/**
 * How many unfinished jobs a schedule with overlap `allow` remembers, in case it is redeclared with a stricter rule.
 */
const MAX_EARLIER_JOBS = 100;

/** Returns the id for a job of this schedule: `plainId`, marked if the schedule has an order. */
export function scheduledJobId({ definition }: Schedule, plainId: string): string {
  return scheduleOrderId(definition.args) === undefined ? plainId : withOrderMark(plainId);
}

/** Queues a job, and makes it the schedule's last one. The caller must record the schedule. */
export function enqueueScheduledJob(core: Core, schedule: Schedule, id: string): Job {
  const { task, options, args } = schedule.definition;
  const orderId = scheduleOrderId(args);
  schedule.earlierJobIds = activeJobIds(core, schedule).slice(-MAX_EARLIER_JOBS);
  schedule.lastJobId = id;
  core.counters.enqueued++;
  if (orderId !== undefined) core.world.copyOrder(orderId, id);
  const definition = withTaskRetries(core, definitionOf(task, options, null), options);
  const submitter = schedule.definition.submitter ?? assumedSubmitter(id, task, definition.cwd);
  const job = createJob(core, id, definition, { submitter, ...labelsOf(options) }, orderId === undefined ? args : '{}');
  if (schedule.definition.isForeign) job.foreign = 'submitted';
  job.uid = schedule.definition.uid;
  job.isPrivate ||= schedule.definition.isPrivate === true;
  admit(core, job);
  return job;
}

/** Handles `run_schedule`. */
export function runSchedule(core: Core, peer: Peer, request: RequestOf<'run_schedule'>): void {
  const reject = (reason: string, text: string): void =>
    refuse(core, peer, request, 'run_rejected', text, `,"reason":"${reason}"`);
  const answer = (job: Job): void =>
    reply(core, peer, 'enqueued', request.request_id, `,"job_id":"${job.id}","job":${jobText(core, peer, job, false)}`);
  if (peer.isForeign) return reject('owner_only', "only the host's owner can run a schedule");
  const plainId = request.submission_id === undefined ? core.entropy.jobId() : submissionJobId(request.submission_id);
  // A resent request must find its job, even if the schedule has been cancelled or has gained or lost an order since.
  const known = findJob(core, plainId) ?? findJob(core, withOrderMark(plainId));
  if (known === 'expired')
    return refuse(core, peer, request, 'job_expired', 'the job ran, but its result is no longer kept');
  if (known !== null) return answer(known);
  const schedule = core.schedules.get(request.schedule_id);
  if (schedule === undefined || schedule.cancelledAt !== null)
    return refuse(core, peer, request, 'schedule_not_found', 'there is no such schedule');
  const busy = activeJobIds(core, schedule).at(-1);
  if (busy !== undefined && schedule.definition.overlap !== 'allow')
    return reject('overlap', `its earlier job ${busy} has not finished; wait for that job, or cancel it`);
  if (refuseNewWork(core, peer, request, true)) return;
  const { maxLiveJobs } = core.settings;
  if (core.jobs.size >= maxLiveJobs)
    return refuseFull(core, peer, request, 'live_jobs', `${maxLiveJobs} jobs are not finished`);
  const job = enqueueScheduledJob(core, schedule, scheduledJobId(schedule, plainId));
  schedule.revision++;
  core.records.schedules.add(schedule);
  log(core, 'info', 'schedule.run', { scheduleId: schedule.id, jobId: job.id });
  answer(job);
}
