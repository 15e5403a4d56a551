/**
 * Handles `retry`: runs a failed job again under its id, and requeues the dependents that failed because of it. A
 * finished job's record never changes, so a new one replaces it, in memory and in the journal.
 */

import { applyTransition, SKIPPED } from '../dispatch/settlement.js';
import { mayAccess } from '../jobs/access.js';
import { cleansUpAfter, dependentsFinder, failedDependency, isNeedless, link } from '../jobs/dependencies.js';
import { isUnreported } from '../jobs/holds.js';
import { jobText } from '../jobs/job-view.js';
import { foreignAfterRetry } from '../jobs/ownership.js';
import { flushOutcome } from '../jobs/pacing.js';
import { findDurableJob } from '../lookup.js';
import { hasFailed, type Job } from '../model/job.js';
import type { Peer } from '../model/peer.js';
import { refuseNewWork } from '../new-work.js';
import { ENVELOPE_BYTES } from '../settings.js';
import { scriptOf } from '../sharing/nested-waits.js';
import { type Core, log, type RequestOf, refuse, refuseFull, reply } from '../state.js';
import { admit, createJob } from './submission.js';

/** The size of one job id in a JSON array, with its quotes and comma. */
const LISTED_ID_BYTES = 35;

export function retryJob(core: Core, peer: Peer, request: RequestOf<'retry'>): void {
  const { job_id: id } = request;
  const old = findDurableJob(core, id);
  if (old === null || old === 'expired') return refuse(core, peer, request, 'not_found', `there is no job ${id}`);
  const fault = retryFault(core, old) ?? cleanupFault(core, id);
  if (fault !== null) return refuse(core, peer, request, 'retry_rejected', fault.text, `,"reason":"${fault.reason}"`);
  if (refuseNewWork(core, peer, request, true)) return;
  const { maxLiveJobs } = core.settings;
  if (core.jobs.size >= maxLiveJobs)
    return refuseFull(core, peer, request, 'live_jobs', `${maxLiveJobs} jobs are not finished`);
  const script = scriptOf(core, peer);
  const job = replace(core, old, script);
  const revived = reviveDependents(core, peer, id, script);
  log(core, 'info', 'job.retried', { jobId: id, revived: revived.length });
  const listed = revived.slice(
    0,
    Math.floor((core.settings.extensionMaxFrameBytes - ENVELOPE_BYTES) / LISTED_ID_BYTES),
  );
  const fields = `,"job_id":"${id}","job":${jobText(core, peer, job, false)},"revived":${JSON.stringify(listed)}`;
  reply(core, peer, 'retried', request.request_id, fields);
}

type RetryFault = { readonly reason: string; readonly text: string };

/** Refuses a retry while a cleanup job (`run_if`) of this job runs, because it could remove the new run's files. */
function cleanupFault(core: Core, id: string): RetryFault | null {
  for (const { job } of core.executions.values()) {
    if (job.definition.runIf === undefined || !cleansUpAfter(core, job).has(id)) continue;
    return { reason: 'still_running', text: `job ${job.id} runs after its failure; try again when that has ended` };
  }
  return null;
}

function retryFault(core: Core, job: Job): RetryFault | null {
  if (job.definition.sessionId !== null) return { reason: 'session', text: 'a job of a session never runs again' };
  if (job.step !== null) return { reason: 'step', text: `it is a step; retry its job ${job.step.root}` };
  if (!hasFailed(job)) return { reason: 'not_failed', text: `the job has not failed: it is ${job.state}` };
  if (job.hasSecrets) return { reason: 'secrets', text: 'the secrets of the job are not kept; enqueue a new job' };
  const isStopping = [...core.holds.values()].some((hold) => isUnreported(hold, job.id) && !hold.awaitsSteps);
  if (isStopping) {
    return { reason: 'still_running', text: 'the last run of the job has not stopped yet; try again when it has' };
  }
  const parent = failedDependency(core, job);
  return parent && { reason: 'dependency_failed', text: `it depends on job ${parent.id}; retry that job first` };
}

/** Requeues the jobs that failed because of the retried one, except other users' private jobs and what follows them. */
function reviveDependents(core: Core, peer: Peer, rootId: string, script: string | null): string[] {
  const dependentsOf = dependentsFinder(core);
  const ids = [rootId];
  for (const parentId of ids) {
    for (const job of dependentsOf(parentId)) {
      // An unfinished dependent, such as a cleanup job that has not run yet, must wait for the outcome of the retry.
      if (core.jobs.has(job.id)) {
        link(core, job);
        // The dependency that was just requeued may have been skipped at once. This job may then have nothing left to
        // wait for, so check now whether it must be skipped too.
        if (job.blockers === 0 && isNeedless(core, job)) applyTransition(core, job, SKIPPED);
      } else if (
        job.error?.type === 'dependency_failed' &&
        mayAccess(core, peer, job) &&
        retryFault(core, job) === null
      )
        ids.push(replace(core, job, script).id);
    }
  }
  return ids.slice(1);
}

function replace(core: Core, old: Job, script: string | null): Job {
  flushOutcome(core, old.id);
  core.recent.delete(old.id);
  core.records.jobs.delete(old);
  core.records.replacedJobs.push(old.id);
  const job = createJob(core, old.id, old.definition, old.origin, old.args ?? core.archive.readArgs(old));
  job.createdAt = old.createdAt;
  job.dueAt = core.now.wall;
  job.newPriority = old.newPriority;
  job.cancelId = old.cancelId;
  job.fromJob = script ?? old.fromJob;
  job.foreign = foreignAfterRetry(old);
  job.uid = old.uid;
  job.isPrivate ||= old.isPrivate;
  job.attempt = old.attempt;
  job.spentAttempts = old.attempt;
  job.retriedAt = core.now.wall;
  admit(core, job);
  return job;
}
