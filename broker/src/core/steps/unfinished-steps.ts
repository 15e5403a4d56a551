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

/**
 * The most step names that `UndeliveredStep.unstored` may list. The list must stay small, because it is written to the
 * journal when the disk may be full.
 */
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
 * Records that a script did not get a step's output, so that its attempt cannot succeed. A script without `pipefail`
 * might not notice the loss itself.
 *
 * `named` is the step's job, or null if the broker could not store the step. In that case the client may pass the
 * step's `name`, and the script can then still succeed by requesting that step again.
 */
export function noteUndelivered(core: Core, peer: Peer, named: Job | null, name?: string): void {
  const execution = scriptOf(core, peer);
  if (execution === undefined) return;
  const { job } = execution;
  const step = named?.step;
  // Ignore a step that belongs to another script. Compare root jobs and not parents, because the parent of a replayed
  // step may be the job that ran this script in an earlier attempt.
  if (named !== null && step?.root !== (job.step?.root ?? job.id)) return;
  const what = step
    ? `it did not get the whole output of its ${stepTitle(step)}`
    : 'the host could not store one of its steps';
  noteMissingStep(core, execution, `${what}; its log says why`, name);
}

/**
 * Keeps an attempt from succeeding, because it lacks the work or the output of a step. `text` continues the sentence
 * "it went on although". With the step's `name`, the attempt can still succeed if the broker accepts that step later.
 */
export function noteMissingStep(core: Core, execution: Execution, text: string, name?: string): void {
  const { job, executionId: askedIn } = execution;
  const earlier = job.undeliveredStep?.askedIn === askedIn ? job.undeliveredStep.unstored : [];
  if (earlier === undefined) return;
  const missing = earlier.filter((each) => each !== name && !isAccepted(core, execution, each));
  // An accepted step cannot be requested again, because an attempt can use a name only once.
  const mayRepeat = name !== undefined && !isAccepted(core, execution, name) && missing.length < MAX_UNSTORED_STEPS;
  job.undeliveredStep = { askedIn, text, ...(mayRepeat && { unstored: [...missing, name] }) };
  core.records.jobs.add(job);
}

/** Whether this attempt has requested a step of this name and got a job for it, either a new or a replayed one. */
function isAccepted(core: Core, { job, executionId }: Execution, name: string): boolean {
  const { root = job.id, path = [] } = job.step ?? {};
  return ledgerOf(core, root).records.get(pathKey([...path, name]))?.askedIn === executionId;
}

/**
 * Remembers the last job or step that a `reelhost` command in a script has cancelled. Such a command cancels its job
 * when it gets a signal. {@link cutOffWork} later checks whether the script had exited without waiting for the command.
 *
 * Cancelling a finished job is ignored, unless the job is a step. A step's command may still have been copying the
 * step's output to the script, so some of that output may be lost. A repeated cancel is ignored too, because a step's
 * command sends those while it waits for the step's program.
 */
export function noteCancel(core: Core, peer: Peer, { id, state, step }: Job): void {
  const execution = scriptOf(core, peer);
  if (execution === undefined || state === 'cancelled' || (step === null && isFinal(state))) return;
  execution.lastCancel = { title: step === null ? `job ${id}` : `its ${stepTitle(step)}`, at: core.now.wall };
}

/**
 * Returns the running execution that started this client, as named by its `within_job`. Another user's client may name
 * only a job that also runs on another user's executor.
 */
function scriptOf(core: Core, peer: Peer): Execution | undefined {
  const script = core.jobs.get(peer.withinJob ?? '');
  const execution = script === undefined ? null : executionOf(core, script);
  if (execution?.phase !== 'running') return undefined;
  const isServedByOther = execution.job.foreign === 'served' || execution.connection?.isForeign === true;
  return !peer.isForeign || isServedByOther ? execution : undefined;
}

/**
 * Detects that a script has exited without waiting for one of its `reelhost` commands. The executor then kills that
 * command, which cancels its job or step. Returns the title of that job or step, or undefined. A cancel from before the
 * executor's first signal is ignored, because the script itself caused it.
 */
function cutOffWork({ lastCancel }: Execution, { leftovers = [] }: Succeeded): string | undefined {
  if (lastCancel === null) return undefined;
  const { title, at } = lastCancel;
  return leftovers.some(({ since, until, killed, signalled = since + 1 }) => killed && at >= signalled && at <= until)
    ? title
    : undefined;
}

/**
 * Finds a step that its parent did not wait for, so that the parent must not succeed. Either the step is still
 * unfinished, or it was unfinished when the parent's program exited, and then failed or had its `reelhost` command
 * killed.
 */
function unfinishedStep(core: Core, execution: Execution, { leftovers = [] }: Succeeded): StepTerms | undefined {
  const { job, executionId } = execution;
  const open = job.steps?.values().next().value?.step;
  if (open || leftovers.length === 0) return open ?? undefined;
  for (const { job: id, askedIn, course } of ledgerOf(core, job.step?.root ?? job.id).records.values()) {
    const { programAskedAt: requestedAt } = course;
    const step = askedIn === executionId ? findJob(core, id) : null;
    if (requestedAt === undefined || step === null || step === 'expired') continue;
    // A replayed step finished in an earlier attempt, so use the time of this attempt's request as its end time.
    const endedAt = Math.max(requestedAt, step.completedAt ?? 0);
    const during = leftovers.filter(({ since, until }) => endedAt > since && requestedAt <= until);
    // A script may stop a step on purpose, for example with `kill $!` on its last line. Assume that it did if the step
    // was stopped before the executor signalled the script's remaining processes.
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
