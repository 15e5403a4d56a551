/**
 * Records the order in which a job's steps were requested and have ended. That order decides which failures are
 * replayed to a later attempt, and which replayed steps may be out of date. docs/reference/steps.md.
 */

import { executionOf } from '../jobs/executions.js';
import { findJob } from '../lookup.js';
import type { Execution } from '../model/execution.js';
import { hasFailed, isFinal, type Job } from '../model/job.js';
import { lastRepeatedBefore, openFailuresOf, passedFailuresIn, type StepLedger } from '../model/step-ledger.js';
import { pathKey, type StepCourse, type StepRecord } from '../model/step-record.js';
import type { Core } from '../state.js';
import { ledgerOf, recordStep } from './step-records.js';
import { isStopped } from './unfinished-steps.js';

/**
 * Whether a later attempt that requests this step with the same arguments gets its recorded outcome. If not, the step
 * runs again.
 */
export function isReplayable(job: Job, { course }: StepRecord): boolean {
  return hasFailed(job) ? course.isPassed === true : course.followsCutOff !== true;
}

/** Counts a step request that creates a new job, and returns the step's updated history. */
export function newRun(ledger: StepLedger, earlier: StepRecord | undefined): StepCourse {
  const requestNumber = ++ledger.requests;
  return { asked: requestNumber, ran: requestNumber, firstEnded: earlier?.course.firstEnded };
}

/** Records a step request that is answered with the job of an earlier attempt. */
export function recordReplay(core: Core, ledger: StepLedger, record: StepRecord, job: Job): void {
  const staleAfter = lastRepeatedBefore(ledger, record);
  const course = { ...record.course, asked: ++ledger.requests, staleAfter, refused: undefined };
  const replayed = { ...record, course };
  recordStep(core, replayed);
  if (!hasFailed(job)) passFailures(core, ledger, replayed);
}

/**
 * Records why a request for a step was refused, so that `inspect` can show it. A script without `set -e` ignores the
 * refusal, and continues as if the step had run.
 */
export function recordRefusal(core: Core, record: StepRecord, refused: StepCourse['refused']): void {
  recordStep(core, { ...record, course: { ...record.course, refused } });
}

/** Records the end of a step whose parent still waits for it. */
export function recordStepEnd(core: Core, job: Job, parent: Job): void {
  const execution = executionOf(core, parent);
  if (job.step === null || execution?.phase !== 'running') return;
  const ledger = ledgerOf(core, job.step.root);
  const record = ledger.records.get(pathKey(job.step.path));
  if (record?.askedIn !== execution.executionId) return;
  // Do not record the cancellation of a step while the host or its script's executor is draining. The script's `trap`
  // may run a cleanup step, whose success would make the next attempt replay the cancellation and not rerun the step.
  if (job.state === 'cancelled' && execution.terms.excused) return;
  const { firstEnded = ledger.requests } = record.course;
  const mayBeServer = (isStopped(job) && hasSpannedStep(core, ledger, record)) || undefined;
  const failed = hasFailed(job) ? ledger.requests : undefined;
  const followsCutOff = (!hasFailed(job) && wasRequestedAfterCutOff(core, execution, ledger, record)) || undefined;
  recordStep(core, { ...record, course: { ...record.course, firstEnded, failed, mayBeServer, followsCutOff } });
  if (!hasFailed(job) && !followsCutOff) passFailures(core, ledger, record);
}

/**
 * Whether a script requested this step after a shutdown had interrupted one of its earlier steps. An example is a
 * cleanup step in a `trap`. Its result must not be replayed, because it has to run again after the interrupted step.
 *
 * This happens if a shutdown signals the script before the supervisor has told the broker to drain. The broker detects
 * such a shutdown by the fact that the script's executor has unregistered all its tasks.
 */
function wasRequestedAfterCutOff(core: Core, script: Execution, ledger: StepLedger, step: StepRecord): boolean {
  if (script.terms.excused || script.connection?.tasks.size !== 0) return false;
  for (const { job: id } of failuresBefore(ledger, step)) {
    const job = findJob(core, id);
    if (job !== null && job !== 'expired' && (isStopped(job) || job.error?.type === 'executor_lost')) return true;
  }
  return false;
}

/**
 * Whether this step ran in the background while its shell ran a later step to the end. A later step that was
 * interrupted does not count.
 */
function hasSpannedStep(core: Core, { records }: StepLedger, { askedIn, course }: StepRecord): boolean {
  if (course.shell === undefined) return false;
  for (const other of records.values()) {
    if (other.askedIn !== askedIn || other.course.shell !== course.shell) continue;
    const job = other.course.asked > course.asked ? findJob(core, other.job) : null;
    if (job !== null && job !== 'expired' && isFinal(job.state) && !isStopped(job)) return true;
  }
  return false;
}

/**
 * Marks the failures that a script has ignored. `success` is a step that has succeeded. Each step of the same attempt
 * that had failed before `success` was requested gets `isPassed`, so that later attempts replay its failure. The
 * exception is a background server that the script has stopped: its failure is cleared, so that it runs again.
 */
function passFailures(core: Core, ledger: StepLedger, success: StepRecord): void {
  for (const record of failuresBefore(ledger, success)) {
    const { mayBeServer, shell } = record.course;
    // The next attempt needs a background server again, so its step must not be replayed. A stopped step counts as a
    // server only if the same shell later requested `success`. Otherwise its whole shell was stopped, for example by
    // `timeout sh`.
    const isServer = mayBeServer === true && shell === success.course.shell;
    const course: StepCourse = { ...record.course, ...(isServer ? { failed: undefined } : { isPassed: true }) };
    recordStep(core, { ...record, course });
  }
}

/** The steps of the same attempt that had failed before `step` was requested, and do not have `isPassed`. */
function failuresBefore(ledger: StepLedger, { askedIn, course: { asked } }: StepRecord): StepRecord[] {
  return openFailuresOf(ledger, askedIn).filter(({ course: { failed = asked } }) => failed < asked);
}

/**
 * Makes all failed steps of a job run again in its next attempt, because an ignored failure of a step may have made the
 * job fail. Call it when the job's own code has failed, but not after a crash, a stop, a timeout or a cancel.
 */
export function repeatFailedSteps(core: Core, { id, step }: Job): void {
  for (const record of passedFailuresIn(ledgerOf(core, step?.root ?? id), step?.path ?? [])) {
    recordStep(core, { ...record, course: { ...record.course, isPassed: undefined } });
  }
}

/** The steps of this attempt that have failed or were cancelled, whether or not the script has ignored that. */
export function failedStepsOf(core: Core, { job: { id, step }, executionId }: Execution): Job[] {
  const ledger = ledgerOf(core, step?.root ?? id);
  const passed = passedFailuresIn(ledger, step?.path ?? []).filter(({ askedIn }) => askedIn === executionId);
  return [...openFailuresOf(ledger, executionId), ...passed]
    .map((record) => findJob(core, record.job))
    .filter((job) => job !== null && job !== 'expired');
}
