/** Checks whether a job has left a step unfinished, in which case it must not succeed. docs/reference/steps.md. */

import type { Succeeded } from '@reelhost/protocol';
import { isInterruptedStep, type LeftoverPeriod } from '@reelhost/protocol/internal';
import { executionOf } from '../jobs/executions.js';
import { findJob } from '../lookup.js';
import type { Execution } from '../model/execution.js';
import { hasFailed, isFinal, type Job } from '../model/job.js';
import type { Peer } from '../model/peer.js';
import { pathKey, type StepTerms, stepTitle } from '../model/step-record.js';
import type { Core } from '../state.js';
import { ledgerOf } from './step-records.js';

/** Limits the names in `UndeliveredStep.unstored`, because they are written to the job's row while the disk is full. */
const MAX_UNSTORED_STEPS = 256;

/** The message of the error `step_unfinished`, or undefined if the job may succeed. */
export function whyUnfinished(core: Core, execution: Execution, report: Succeeded): string | undefined {
  const step = unfinishedStep(core, execution, report);
  if (step !== undefined)
    return `it ended before its ${stepTitle(step)} did; let it wait for all its steps, or stop a server step with SIGTERM to its reelhost command`;
  const cut = cutOffWork(execution, report);
  if (cut !== undefined) return `it ended before the command of ${cut} did; let it wait for that command`;
  const { undeliveredStep } = execution.job;
  if (undeliveredStep?.askedIn !== execution.executionId) return undefined;
  if (undeliveredStep.unstored?.every((name) => isAccepted(core, execution, name)) === true) return undefined;
  return `it went on although ${undeliveredStep.text}`;
}

/**
 * Records that a client could not deliver a step's output to its script. A script without `pipefail` would not notice,
 * so its attempt must not succeed. `named` is null for a step that has not become a job. If that step's `name` is
 * given, the script can still succeed by requesting the step again.
 */
export function noteUndelivered(core: Core, peer: Peer, named: Job | null, name?: string): void {
  const execution = scriptOf(core, peer);
  if (execution === undefined) return;
  const { job, executionId: askedIn } = execution;
  const step = named?.step;
  // Ignore a step of another script. Compare only the outermost jobs, because a replayed step may have an earlier job
  // of this script as its parent.
  if (named !== null && step?.root !== (job.step?.root ?? job.id)) return;
  const earlier = job.undeliveredStep?.askedIn === askedIn ? job.undeliveredStep.unstored : [];
  if (earlier === undefined) return;
  const missing = earlier.filter((each) => each !== name && !isAccepted(core, execution, each));
  // An accepted step cannot be requested again, because an attempt can use a name only once.
  const mayRepeat = name !== undefined && !isAccepted(core, execution, name) && missing.length < MAX_UNSTORED_STEPS;
  const what = step
    ? `it did not get the whole output of its ${stepTitle(step)}`
    : 'the host could not store one of its steps';
  job.undeliveredStep = {
    askedIn,
    text: `${what}; its log says why`,
    ...(mayRepeat && { unstored: [...missing, name] }),
  };
  core.records.jobs.add(job);
}

/** Whether the attempt has got a job for its step of this name, be it a new one or a replay. */
function isAccepted(core: Core, { job, executionId }: Execution, name: string): boolean {
  const { root = job.id, path = [] } = job.step ?? {};
  return ledgerOf(core, root).records.get(pathKey([...path, name]))?.askedIn === executionId;
}

/**
 * Records that a `reelhost` command within a script has cancelled its job or step, as it does when it gets a signal. A
 * step counts even if it has ended, because the command was still passing on the step's output.
 */
export function noteCancel(core: Core, peer: Peer, { id, state, step }: Job): void {
  const execution = scriptOf(core, peer);
  if (execution === undefined || (step === null && isFinal(state))) return;
  execution.lastCancel = { title: step === null ? `job ${id}` : `its ${stepTitle(step)}`, at: core.now.wall };
}

/**
 * The execution within which a client runs. The `within_job` of another user's client is trusted only if that job also
 * runs on another user's executor.
 */
function scriptOf(core: Core, peer: Peer): Execution | undefined {
  const script = core.jobs.get(peer.withinJob ?? '');
  const execution = script === undefined ? null : executionOf(core, script);
  if (execution?.phase !== 'running') return undefined;
  const isServedByOther = execution.job.foreign === 'served' || execution.connection?.isForeign === true;
  return !peer.isForeign || isServedByOther ? execution : undefined;
}

/**
 * The title of the job or step that was cancelled because the executor killed the script's remaining processes. A
 * cancel before the executor's first signal came from the script itself, and does not count.
 */
function cutOffWork({ lastCancel }: Execution, { leftovers = [] }: Succeeded): string | undefined {
  if (lastCancel === null) return undefined;
  const { title, at } = lastCancel;
  return leftovers.some(({ since, until, killed, signalled = since + 1 }) => killed && at >= signalled && at <= until)
    ? title
    : undefined;
}

/**
 * Finds a step that prevents its parent's success. Such a step still runs, or it has outlived the parent's program and
 * then ended badly: it failed, or its `reelhost` command was killed.
 */
function unfinishedStep(core: Core, execution: Execution, { leftovers = [] }: Succeeded): StepTerms | undefined {
  const { job, executionId } = execution;
  const open = job.steps?.values().next().value?.step;
  if (open || leftovers.length === 0) return open ?? undefined;
  for (const { job: id, askedIn, course } of ledgerOf(core, job.step?.root ?? job.id).records.values()) {
    const { programAskedAt: requestedAt } = course;
    const step = askedIn === executionId ? findJob(core, id) : null;
    if (requestedAt === undefined || step === null || step === 'expired') continue;
    // A replayed step has ended before it was requested, so the time of the request counts as its end.
    const endedAt = Math.max(requestedAt, step.completedAt ?? 0);
    const during = leftovers.filter(({ since, until }) => endedAt > since && requestedAt <= until);
    // If the step was stopped before the executor signalled the script's remaining processes, the script itself has
    // stopped it, as with `kill $!` on its last line.
    const isIntended = ({ since, killed, signalled = since }: LeftoverPeriod): boolean =>
      isStopped(step) ? !killed || endedAt < signalled : !killed && !hasFailed(step);
    if (!during.every(isIntended)) return step.step ?? undefined;
  }
  return undefined;
}

/** Whether a step was interrupted, because its script stopped it or ended first. */
export function isStopped(step: Job): boolean {
  const { error } = step;
  return (
    hasFailed(step) && isInterruptedStep({ type: error?.type ?? '', details: JSON.parse(error?.details ?? 'null') })
  );
}
