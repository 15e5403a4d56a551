/**
 * Handles `enqueue`: creates a durable job, or finds the job with the same id.
 *
 * An id always means the same job. A request with the same definition gets the existing job, and one with a different
 * definition is refused. Within a session, a different definition gets the existing job with `conflict: true` instead,
 * because a repeated op must get the same answer as the first time. A removed job whose id is still recorded never runs
 * again.
 */

import { type Enqueue, type EnqueueOptions, submissionJobId } from '@reelhost/protocol';
import { labelsOf, namesGpus, submitterOf } from '@reelhost/protocol/internal';
import { afterDependency, applyTransition, endOutage, jobDue, makeReady, SKIPPED } from '../dispatch/settlement.js';
import { addOwnedStep } from '../dispatch/step-owners.js';
import { isHostTask, mayAccess } from '../jobs/access.js';
import { dependencyFault, failedDependency, isNeedless, link } from '../jobs/dependencies.js';
import { DEPENDENCY_BYTES } from '../jobs/dependency-results.js';
import { sameArgs } from '../jobs/job-contents.js';
import { jobText } from '../jobs/job-view.js';
import { isForeignSubmitter } from '../jobs/ownership.js';
import { measureSecrets } from '../jobs/secret-placeholders.js';
import { watchJob } from '../jobs/subscribers.js';
import { withKnownRetries, withTaskRetries } from '../jobs/task-retries.js';
import { findJob, findSession } from '../lookup.js';
import {
  definitionOf,
  Job,
  type JobDefinition,
  type JobOrigin,
  type JsonText,
  type Secrets,
  sameDefinition,
} from '../model/job.js';
import type { Peer } from '../model/peer.js';
import { isBusy, type Session, unusableSession } from '../model/session.js';
import { refuseNewWork, refuseUnstorable } from '../new-work.js';
import { ENVELOPE_BYTES } from '../settings.js';
import { jobCapacityFault } from '../sharing/card-holders.js';
import { scriptOf } from '../sharing/nested-waits.js';
import { needsOn } from '../sharing/policy.js';
import { type Core, log, loggedIds, refuse, refuseFull, reply } from '../state.js';
import { addStep, noteLimitedStep, requestStep } from '../steps/step-requests.js';

export function enqueue(core: Core, peer: Peer, request: Enqueue, argsBytes: number): void {
  const { task, options } = request;
  const args = request.args.text;
  const sessionId = request.session_id ?? null;
  const maxArgsBytes = peer.extension ? core.settings.extensionMaxArgsBytes : core.settings.maxArgsBytes;
  if (argsBytes > maxArgsBytes) return tooLarge(core, peer, request, 'args', maxArgsBytes);
  const { secrets: values } = request;
  const secrets = values === undefined ? null : { values, ...measureSecrets(args, values) };
  if (args.length + (secrets?.growth ?? 0) > core.settings.extensionMaxArgsBytes) {
    return tooLarge(core, peer, request, 'args with their secrets put in', core.settings.extensionMaxArgsBytes);
  }
  const definition = definitionOf(task, options, sessionId);
  const capacity = core.settings.extensionMaxFrameBytes - ENVELOPE_BYTES - definition.after.length * DEPENDENCY_BYTES;
  if (definition.after.length > 0 && argsBytes + (secrets?.growth ?? 0) > capacity)
    return tooLarge(core, peer, request, 'args beside so many dependencies', Math.max(0, capacity));
  const id = idOf(core, options);
  const step = options.parent === undefined ? undefined : requestStep(core, peer, request, id);
  if (step?.kind === 'refused')
    return refuse(core, peer, request, 'step_rejected', step.text, `,"reason":"${step.reason}"`);
  if (step?.kind === 'known') return answerKnown(core, peer, request, step.job, true, secrets);
  const known = options.id === undefined && options.submission_id === undefined ? null : findJob(core, id);
  if (known === 'expired')
    return refuse(core, peer, request, 'job_expired', `job ${id} ran, but its result is no longer kept`);
  if (known !== null) {
    const requested = withKnownRetries(core, definition, options, known.definition);
    const same = step === undefined && sameDefinition(known.definition, requested) && sameArgs(core, known, args);
    return answerKnown(core, peer, request, known, same, secrets);
  }
  const fault = definitionFault(core, definition);
  if (fault !== undefined) return refuse(core, peer, request, 'invalid_enqueue', fault);
  const session = sessionId === null ? null : findSession(core, sessionId);
  if (!mayEnqueue(core, peer, request, session)) return;
  const origin = { submitter: submitterOf(peer.software), ...labelsOf(options) };
  const job = createJob(core, id, withTaskRetries(core, definition, options), origin, args, secrets);
  if (isForeignSubmitter(core, peer, id)) {
    job.foreign = 'submitted';
    job.uid = peer.uid;
  }
  if (step !== undefined) addStep(core, job, step);
  else job.fromJob = scriptOf(core, peer);
  addOwnedStep(core, job);
  if (session !== null) session.running = job;
  if (core.policy.findsCards && core.gpus.cards === null && namesGpus(needsOn(core, job, null)?.uses ?? {}))
    core.gpus.unchecked.add(id);
  core.counters.enqueued++;
  if (job.step !== null) core.stepCounters.enqueued++;
  admit(core, job);
  reply(core, peer, 'enqueued', request.request_id, `,"job_id":"${id}","job":${jobText(core, peer, job, false)}`);
  if (request.watch === true) watchJob(core, peer, job);
}

function definitionFault(core: Core, definition: JobDefinition): string | undefined {
  const { after, sessionId } = definition;
  if (after.length > 0 && sessionId !== null) return 'a job of a session cannot have after';
  return dependencyFault(core, after) ?? jobCapacityFault(core, definition);
}

function idOf(core: Core, options: EnqueueOptions): string {
  if (options.id !== undefined) return options.id;
  if (options.submission_id !== undefined) return submissionJobId(options.submission_id);
  return core.entropy.jobId();
}

/** Replies to an `enqueue` of an existing job. `same` says whether the request matches the job's definition. */
function answerKnown(core: Core, peer: Peer, request: Enqueue, job: Job, same: boolean, secrets: Secrets | null): void {
  if (!mayAccess(core, peer, job))
    return refuse(core, peer, request, 'invalid_enqueue', `job ${job.id} belongs to another user; choose another id`);
  if (!same && (request.session_id === undefined || job.definition.sessionId !== request.session_id)) {
    return refuse(core, peer, request, 'invalid_enqueue', `job ${job.id} exists with another definition`);
  }
  core.counters.repeated++;
  if (!same) {
    core.counters.conflicts++;
    log(core, 'warn', 'job.conflict', { ...loggedIds(core, job), sessionId: job.definition.sessionId });
  }
  if (secrets !== null && job.secrets === 'missing') {
    job.secrets = secrets;
    core.secretsHeld += secrets.held;
    if (job.state === 'available') makeReady(core, job);
  }
  const conflict = same ? '' : ',"conflict":true';
  const view = jobText(core, peer, job, false);
  reply(core, peer, 'enqueued', request.request_id, `,"job_id":"${job.id}","job":${view}${conflict}`);
  if (request.watch === true) watchJob(core, peer, job);
}

function tooLarge(core: Core, peer: Peer, request: Enqueue, what: string, limit: number): void {
  refuseAtLimit(core, peer, request, 'args_bytes', `${what} are larger than ${limit} bytes`);
}

function refuseAtLimit(core: Core, peer: Peer, request: Enqueue, reason: string, text: string): void {
  noteLimitedStep(core, peer, request, text);
  refuseFull(core, peer, request, reason, text);
}

function mayEnqueue(core: Core, peer: Peer, request: Enqueue, session: Session | null): boolean {
  const { maxLiveJobs, maxSecretsHeld } = core.settings;
  const fault = request.session_id === undefined ? null : sessionFault(request.session_id, session, request.task);
  // Accept a step even while the broker is stopping, because a refusal would fail its running parent. The step is
  // stored, and can run after the broker has restarted.
  const refuses = request.options.parent === undefined ? refuseNewWork : refuseUnstorable;
  if (fault !== null) refuse(core, peer, request, ...fault);
  else if (refuses(core, peer, request, session === null)) return false;
  else if (core.jobs.size >= maxLiveJobs) {
    refuseAtLimit(core, peer, request, 'live_jobs', `${maxLiveJobs} jobs are not finished`);
  } else if (request.secrets !== undefined && core.secretsHeld >= maxSecretsHeld) {
    refuseAtLimit(core, peer, request, 'secrets', 'too many secrets are held for unfinished jobs');
  } else return true;
  return false;
}

function sessionFault(id: string, session: Session | null, task: string): ReturnType<typeof unusableSession> {
  if (session === null) return ['session_not_found', `there is no session ${id}`];
  const fault = unusableSession(session, task);
  return fault === null && isBusy(session) ? ['session_busy', `session ${id} has a job that is not finished`] : fault;
}

export function createJob(
  core: Core,
  id: string,
  definition: JobDefinition,
  origin: JobOrigin,
  args: JsonText,
  secrets: Secrets | null = null,
): Job {
  const resident = core.residentArgsBytes + args.length <= core.settings.residentArgsBytes;
  const job = new Job(core.nextSeq++, id, definition, origin, core.now.wall, args, args.length, resident);
  job.isPrivate = isHostTask(core, definition.task);
  job.secrets = secrets;
  job.hasSecrets = secrets !== null;
  core.secretsHeld += secrets?.held ?? 0;
  core.residentArgsBytes += args.length;
  core.jobs.set(id, job);
  core.records.jobs.add(job);
  endOutage(core, job);
  return job;
}

/** Queues a new job for dispatch, or makes it wait for its start time and its dependencies. */
export function admit(core: Core, job: Job): void {
  const failed = failedDependency(core, job);
  if (failed !== null) return applyTransition(core, job, afterDependency(core, job, failed));
  link(core, job);
  if (job.blockers === 0 && isNeedless(core, job)) return applyTransition(core, job, SKIPPED);
  const { runAt } = job.definition;
  // Count the delay from the job's creation, so that a retried job does not wait again.
  const delayMs = (job.definition.delayMs ?? 0) - Math.max(0, core.now.wall - job.createdAt);
  if (delayMs > 0) {
    job.state = 'scheduled';
    job.dueAt = core.now.wall + delayMs;
    job.timer = core.timers.afterWait(core.now, job.dueAt, delayMs, () => jobDue(core, job));
  } else if (runAt !== null && runAt > core.now.wall) {
    job.state = 'scheduled';
    job.dueAt = runAt;
    job.timer = core.timers.atUtc(runAt, () => jobDue(core, job));
  } else if (job.blockers > 0) job.state = 'scheduled';
  else makeReady(core, job);
}
