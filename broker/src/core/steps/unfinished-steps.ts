/** Finds a step whose work a job has left undone. Such a job must not succeed. docs/reference/steps.md. */

import type { Succeeded } from '@reelhost/protocol';
import { isInterruptedStep } from '@reelhost/protocol/internal';
import { executionOf } from '../jobs/executions.js';
import { findJob } from '../lookup.js';
import type { Execution } from '../model/execution.js';
import { hasFailed, type Job } from '../model/job.js';
import type { Peer } from '../model/peer.js';
import { type StepTerms, stepTitle } from '../model/step-record.js';
import type { Core } from '../state.js';
import { ledgerOf } from './step-records.js';

/** The message of `step_unfinished`, or undefined if the job may succeed. */
export function whyUnfinished(core: Core, execution: Execution, report: Succeeded): string | undefined {
  const step = unfinishedStep(core, execution, report);
  if (step !== undefined) return `it ended before its ${stepTitle(step)} did; let it wait for all its steps`;
  const { refusedStep } = execution.job;
  return refusedStep?.askedIn === execution.executionId ? `it went on although ${refusedStep.text}` : undefined;
}

/**
 * Records that the client of a script could not give it the output of `step`. A script without `pipefail` would not
 * notice, so its attempt ends as after a refused step.
 */
export function noteUndelivered(core: Core, peer: Peer, { step }: Job): void {
  const script = core.jobs.get(peer.withinJob ?? '');
  const execution = script === undefined ? null : executionOf(core, script);
  if (step === null || execution?.phase !== 'running') return;
  const { job, executionId: askedIn } = execution;
  // A replayed step can be the child of an earlier job of the same script, so only the roots are compared.
  if (step.root !== (job.step?.root ?? job.id) || job.refusedStep?.askedIn === askedIn) return;
  if (peer.isForeign && job.foreign !== 'served' && execution.connection?.isForeign !== true) return;
  job.refusedStep = { askedIn, text: `it did not get the whole output of its ${stepTitle(step)}; its log says why` };
  core.records.jobs.add(job);
}

/** A step that still runs, or one that outlived the program of the job and has not come to a good end. */
function unfinishedStep(core: Core, execution: Execution, { leftovers = [] }: Succeeded): StepTerms | undefined {
  const { job, executionId } = execution;
  const open = job.steps?.values().next().value?.step;
  if (open || leftovers.length === 0) return open ?? undefined;
  for (const { job: id, askedIn, course } of ledgerOf(core, job.step?.root ?? job.id).records.values()) {
    const { programAskedAt: askedAt } = course;
    const step = askedIn === executionId ? findJob(core, id) : null;
    if (askedAt === undefined || step === null || step === 'expired') continue;
    // A replayed step has ended before it was asked for.
    const endedAt = Math.max(askedAt, step.completedAt ?? 0);
    const during = leftovers.filter(({ since, until }) => endedAt > since && askedAt <= until);
    if (during.some(({ killed }) => killed || !hasEndedAsMeant(step))) return step.step ?? undefined;
  }
  return undefined;
}

/** It has succeeded, or the script has stopped it, as with `kill $!` on its last line. */
function hasEndedAsMeant(step: Job): boolean {
  const { error } = step;
  return (
    !hasFailed(step) || isInterruptedStep({ type: error?.type ?? '', details: JSON.parse(error?.details ?? 'null') })
  );
}
