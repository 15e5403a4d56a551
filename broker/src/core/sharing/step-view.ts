/** The members by which `inspect` shows a job's name, its place among steps, and where its own steps stand. */
import { jobMembers, rawJobMember } from '../jobs/job-view.js';
import { openSteps } from '../jobs/step-records.js';
import type { Job } from '../model/job.js';
import type { Core } from '../state.js';
import { waitingView } from './waiting.js';

const SHOWN_STEPS = 8;

export function stepMembers(core: Core, job: Job): string {
  const { name, step } = job;
  const own = jobMembers({
    name: name ?? undefined,
    parent: step?.parent,
    root: step?.root,
    step: step?.path.at(-1),
    step_path: step?.path,
  });
  const innermost = openSteps(job).filter(({ steps }) => (steps?.size ?? 0) === 0);
  if (innermost.length === 0) return own;
  innermost.sort((a, b) => Number(b.state === 'executing') - Number(a.state === 'executing'));
  const texts = innermost.slice(0, SHOWN_STEPS).map((each) => openStepText(core, each));
  return own + rawJobMember('steps', `[${texts.join(',')}]`);
}

function openStepText(core: Core, job: Job): string {
  const { id, state, step, startedAt, progress } = job;
  const members = jobMembers({ step_path: step?.path, state, started_at: startedAt, waiting: waitingView(core, job) });
  const latest = state === 'executing' && progress !== null ? rawJobMember('progress', progress.latest) : '';
  return `{"id":"${id}"${members}${latest}}`;
}
