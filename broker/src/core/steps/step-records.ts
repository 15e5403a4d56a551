/** Records and finds the steps of a job, in the current commit batch or in the journal. */

import { wholeOfQueue } from '@reelhost/protocol';
import { mayStillRun } from '../jobs/holds.js';
import type { Execution } from '../model/execution.js';
import type { Job } from '../model/job.js';
import { newLedger, putRecord, type StepLedger } from '../model/step-ledger.js';
import { pathKey, type StepRecord } from '../model/step-record.js';
import type { Core } from '../state.js';

export function findStep(core: Core, root: string, path: readonly string[]): StepRecord | null {
  const key = pathKey(path);
  return core.records.steps.get(`${root}${key}`) ?? core.archive.findStep(root, key);
}

export function recordStep(core: Core, record: StepRecord): void {
  core.records.steps.set(`${record.root}${record.path}`, record);
  const ledger = core.jobs.get(record.root)?.stepLedger;
  if (ledger) putRecord(ledger, record);
}

/** Returns all step records of a root job, which are cached until it ends. Change a record with {@link recordStep}. */
export function ledgerOf(core: Core, rootId: string): StepLedger {
  const root = core.jobs.get(rootId);
  if (root?.stepLedger) return root.stepLedger;
  const unwritten = [...core.records.steps.values()].filter((record) => record.root === rootId);
  const ledger = newLedger([...core.archive.stepRecords(rootId), ...unwritten]);
  if (root !== undefined) root.stepLedger = ledger;
  return ledger;
}

/** The steps of a root job that the current commit batch has created, and that the journal does not have yet. */
function unwrittenSteps(core: Core, root: string): Job[] {
  return [...core.records.jobs].filter(({ stored, step }) => !stored && step?.root === root);
}

/** Counts the steps of a root job. The count is cached, because the journal's query takes longer with each step. */
export function countSteps(core: Core, root: Job): number {
  root.stepCount ??= core.archive.countSteps(root.id);
  return root.stepCount;
}

/** All steps of a root, nested ones too. */
export function recordedSteps(core: Core, root: string): Job[] {
  const { jobs } = core.archive.listSteps({ id: root, limit: Number.MAX_SAFE_INTEGER });
  return [...jobs, ...unwrittenSteps(core, root)];
}

/** Adds a step to its parent's set of unfinished steps. */
export function linkStep(core: Core, job: Job): void {
  const parent = job.step === null ? undefined : core.jobs.get(job.step.parent);
  if (parent === undefined) return;
  parent.steps ??= new Set();
  parent.steps.add(job);
}

/** The unfinished steps of a job, nested ones too. */
export function openSteps(job: Job): Job[] {
  return [...(job.steps ?? [])].flatMap((step) => [step, ...openSteps(step)]);
}

/** The id of the parent execution of a step, or of a step's part. */
export function parentExecutionOf(core: Core, job: Job): string | undefined {
  if (job.step === null && job.foreign === 'submitted') return undefined;
  const step = job.step ?? core.jobs.get(wholeOfQueue(job.definition.queue) ?? '')?.step;
  return step ? core.jobs.get(step.parent)?.execution?.executionId : undefined;
}

/** Whether `job` is `whole` or one of its steps. */
export function belongsTo(job: Job, whole: Job): boolean {
  if (job.id === whole.id) return true;
  const { step } = job;
  if (step === null || step.root !== (whole.step?.root ?? whole.id)) return false;
  const outer = whole.step?.path ?? [];
  return step.path.length > outer.length && outer.every((name, at) => name === step.path[at]);
}

/** The executions of a job and its steps, also those that are still stopping. */
export function executionsWithin(core: Core, whole: Job): Execution[] {
  return [...core.executions.values()].filter(({ job }) => belongsTo(job, whole));
}

/**
 * Whether the work of an ended job or of its steps may still run. If the executor has disconnected or the broker has
 * restarted, only the job's hold is left to show that.
 */
export function isStillStopping(core: Core, job: Job): boolean {
  return (
    executionsWithin(core, job).length > 0 ||
    [...core.holds.values()].some((hold) => hold.jobId === job.id && mayStillRun(core, hold))
  );
}
