/** Builds the JSON members with which `inspect` shows a job's parent, its step path and the state of its own steps. */
import { BROKER_FAILURES, type WaitingView } from '@reelhost/protocol';
import type { JobView } from '@reelhost/protocol/internal';
import { mayAccess } from '../jobs/access.js';
import { jobMembers, rawJobMember } from '../jobs/job-view.js';
import { findJob } from '../lookup.js';
import { hasFailed, isFinal, type Job } from '../model/job.js';
import type { Peer } from '../model/peer.js';
import { pathOfKey } from '../model/step-record.js';
import type { Core } from '../state.js';
import { findStep, openSteps } from './step-records.js';

const SHOWN_STEPS = 8;

export function stepMembers(core: Core, peer: Peer, job: Job, waitOf: (step: Job) => WaitingView | undefined): string {
  const { step } = job;
  const own = jobMembers({
    parent: step?.parent,
    root: step?.root,
    step: step?.path.at(-1),
    step_path: step?.path,
    failed_step: failedStep(core, peer, job),
    ...replayMembers(core, job),
  });
  const innermost = openSteps(job).filter((each) => (each.steps?.size ?? 0) === 0 && mayAccess(core, peer, each));
  if (innermost.length === 0) return own;
  innermost.sort((a, b) => Number(b.state === 'executing') - Number(a.state === 'executing'));
  const texts = innermost.slice(0, SHOWN_STEPS).map((each) => openStepText(each, waitOf(each)));
  return own + rawJobMember('steps', `[${texts.join(',')}]`);
}

/** The JSON members that describe the replays of a finished step. */
function replayMembers(
  core: Core,
  { id, state, step }: Job,
): Pick<JobView, 'passed' | 'stale_after' | 'refused' | 'changed'> {
  const record = step !== null && isFinal(state) ? findStep(core, step.root, step.path) : null;
  if (record?.job !== id) return {};
  const { isPassed, staleAfter, refused } = record.course;
  return {
    ...(isPassed && { passed: true }),
    ...(staleAfter !== undefined && { stale_after: pathOfKey(staleAfter) }),
    ...(refused !== undefined && isDone(core, step?.parent ?? '') && { refused }),
    changed: refused === 'changed',
  };
}

function isDone(core: Core, id: string): boolean {
  const job = findJob(core, id);
  return job !== null && job !== 'expired' && isFinal(job.state) && !hasFailed(job);
}

/**
 * Finds the step to blame for a job's failure, which is the last step that failed in the job's last attempt. If steps
 * nested in that one failed too, the innermost of them is returned.
 */
function failedStep(core: Core, peer: Peer, { id, step, failure, error, startedAt }: Job): JobView['failed_step'] {
  // Blame no step if the broker itself has failed the job, for example for a timeout.
  if (failure === null || step !== null || startedAt === null || Object.hasOwn(BROKER_FAILURES, error?.type ?? ''))
    return undefined;
  let found: Job | undefined;
  for (const each of core.archive.failedSteps(id, startedAt))
    if ((found === undefined || each.step?.parent === found.id) && mayAccess(core, peer, each)) found = each;
  if (found === undefined) return undefined;
  return {
    id: found.id,
    step_path: found.step?.path ?? [],
    failure: found.failure ?? '',
    error_type: found.error?.type,
  };
}

function openStepText(job: Job, waiting: WaitingView | undefined): string {
  const { id, state, step, startedAt, progress, suspension } = job;
  const members = jobMembers({
    step_path: step?.path,
    state,
    started_at: startedAt,
    suspended_since: suspension?.since ?? undefined,
    waiting,
  });
  const latest = state === 'executing' && progress !== null ? rawJobMember('progress', progress.latest) : '';
  return `{"id":"${id}"${members}${latest}}`;
}
