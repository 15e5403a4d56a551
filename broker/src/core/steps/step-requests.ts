/**
 * Decides what an `enqueue` with `parent` and `step` gets: the job that is recorded under that name, a
 * new job, or a refusal. docs/reference/local-protocol.md, Steps.
 */
import type { Enqueue } from '@reelhost/protocol';
import { dependentsFinder } from '../jobs/dependencies.js';
import { executionOf } from '../jobs/executions.js';
import { sameArgs } from '../jobs/job-contents.js';
import { tombstoneJob } from '../jobs/tombstones.js';
import { findJob } from '../lookup.js';
import type { Execution } from '../model/execution.js';
import { hasFailed, type Job } from '../model/job.js';
import type { Peer } from '../model/peer.js';
import { pathKey, type StepCourse, type StepRecord, type StepTerms, stepTitle } from '../model/step-record.js';
import { type Core, log } from '../state.js';
import { countSteps, ledgerOf, linkStep, recordStep } from './step-records.js';
import { isReplayable, newRun, recordRefusal, recordReplay } from './step-replay.js';
import { noteMissingStep } from './unfinished-steps.js';

/** A step that needs a new job. */
export interface NewStep {
  readonly kind: 'new';
  readonly terms: StepTerms;
  readonly record: Omit<StepRecord, 'course'>;
  readonly origin: Pick<StepCourse, 'programAskedAt' | 'shell'>;
  /** The step's job from an earlier attempt, which the new job replaces. */
  readonly old: Job | null;
}

type Refusal = { readonly kind: 'refused'; readonly reason: string; readonly text: string };
type StepAnswer = NewStep | Refusal | { readonly kind: 'known'; readonly job: Job };

function refusal(reason: string, text: string): Refusal {
  return { kind: 'refused', reason, text };
}

/**
 * Answers a request for a step. `id` is the id for a new job. After the answer `new`, the caller must record the step
 * with {@link addStep}.
 */
export function requestStep(core: Core, peer: Peer, request: Enqueue, id: string): StepAnswer {
  const execution = runningParent(core, peer, request, request.options.parent ?? '');
  if ('reason' in execution) return execution;
  const { parent: parentId = '', step: name = '', fingerprint } = request.options;
  const { root = parentId, path: outer = [] } = execution.job.step ?? {};
  const path = [...outer, name];
  const terms: StepTerms = { parent: parentId, root, path, fingerprint, owner: peer.stepOwner };
  const record = { root, path: pathKey(path), job: id, askedIn: execution.executionId, askedAs: id };
  const origin = { programAskedAt: peer.withinJob === parentId ? core.now.wall : undefined, shell: peer.shellPid };
  const newStep = { kind: 'new', terms, record, origin } as const;
  const ledger = ledgerOf(core, root);
  const earlier = ledger.records.get(record.path);
  const old = earlier === undefined ? null : findJob(core, earlier.job);
  if (earlier === undefined || old === null || old === 'expired') {
    const limit = limitFault(core, terms);
    if (limit === undefined) return { ...newStep, old: null };
    noteLimitedStep(core, peer, request, limit);
    return refusal('limit', limit);
  }
  if (earlier.askedIn === record.askedIn) {
    if (earlier.askedAs === id) return { kind: 'known', job: old };
    recordRefusal(core, earlier, 'duplicate');
    // No work is missing if this very step has already succeeded.
    if (old.state !== 'completed' || hasFailed(old) || !isSameStep(core, old, request))
      noteMissingStep(core, execution, `a second ${stepTitle(terms)} was refused; give each step its own name`);
    return refusal('duplicate', `this attempt has already used ${stepTitle(terms)}; give each step its own name`);
  }
  // `old` is finished here, because a step ends with the attempt that has requested it.
  if (!isReplayable(old, earlier)) return { ...newStep, old };
  if (!isSameStep(core, old, request)) {
    if (hasFailed(old)) return { ...newStep, old };
    // Log this as an error, so that no `log_level` hides it.
    log(core, 'error', 'step.changed', { jobId: root, step: record.path });
    recordRefusal(core, earlier, 'changed');
    return refusal('changed', `${stepTitle(terms)} has already succeeded with other arguments`);
  }
  recordReplay(core, ledger, { ...record, job: old.id, course: { ...earlier.course, ...origin } }, old);
  log(core, 'info', 'job.log', {
    jobId: root,
    replayed: old.id,
    msg: `${hasFailed(old) ? 'the failure of ' : ''}${stepTitle(terms)} is replayed from an earlier attempt`,
  });
  return { kind: 'known', job: old };
}

function isSameStep(core: Core, old: Job, { task, options, args }: Enqueue): boolean {
  return (
    old.definition.task === task && old.step?.fingerprint === options.fingerprint && sameArgs(core, old, args.text)
  );
}

/** Keeps a job from succeeding without a step that a limit has refused. It ignores a request that is no step. */
export function noteLimitedStep(core: Core, peer: Peer, request: Enqueue, why: string): void {
  const { parent = '', step } = request.options;
  const execution = runningParent(core, peer, request, parent);
  if (!('reason' in execution)) noteMissingStep(core, execution, `its step "${step}" was refused: ${why}`, step);
}

function runningParent(core: Core, peer: Peer, request: Enqueue, id: string): Execution | Refusal {
  const parent = core.jobs.get(id);
  const execution = parent === undefined ? null : executionOf(core, parent);
  if (execution?.phase !== 'running') return refusal('parent', `job ${id} is not running, so it can have no step`);
  if (request.session_id !== undefined) return refusal('parent', 'a job of a session cannot be a step');
  const isServedByOther = execution.job.foreign === 'served' || execution.connection?.isForeign === true;
  if (peer.isForeign && !isServedByOther)
    return refusal('owner_only', "only the host's owner can add steps to a job that the owner's executor runs");
  return execution;
}

function limitFault(core: Core, { root, path }: StepTerms): string | undefined {
  const { maxSteps, maxStepDepth } = core.settings;
  if (path.length > maxStepDepth) return `steps nest at most ${maxStepDepth} deep (max_step_depth)`;
  if (countSteps(core, rootOf(core, root)) >= maxSteps) return `a job has at most ${maxSteps} steps (max_steps)`;
  return undefined;
}

/** Returns a step's root job. That job is always in memory, because it cannot end before its steps. */
function rootOf(core: Core, id: string): Job {
  return core.jobs.get(id) as Job;
}

/** Records a new job as a step of its parent. Call it before the job is admitted. */
export function addStep(core: Core, job: Job, { terms, record, origin, old }: NewStep): void {
  const root = rootOf(core, terms.root);
  if (old === null) root.stepCount = countSteps(core, root) + 1;
  // Keep the step's old job if another job names it in `after`, because that dependent must still see its failure.
  else if ([...dependentsFinder(core)(old.id)].length === 0) tombstoneJob(core, old);
  job.step = terms;
  job.newPriority = core.jobs.get(terms.parent)?.priority || null;
  linkStep(core, job);
  const ledger = ledgerOf(core, terms.root);
  recordStep(core, { ...record, course: { ...newRun(ledger, ledger.records.get(record.path)), ...origin } });
}
