/** Computes the rules that a step inherits from its ancestors. Its executor gets them with `execute`. */
import type { Execute } from '@reelhost/protocol';
import type { Job } from '../model/job.js';
import type { Peer } from '../model/peer.js';
import { pathKey } from '../model/step-record.js';
import type { Core } from '../state.js';
import { ancestorsOf } from './lending.js';

/**
 * The rules that a step, or a part of a step, inherits from its ancestors. Undefined for any other job. They name the
 * step's owners only to an `executor` that can watch those processes and read the state directory.
 */
export function stepRulesOf(core: Core, job: Job, executor?: Peer): Execute['step_rules'] {
  const ancestors = ancestorsOf(core, job);
  if (ancestors.length === 0) return undefined;
  const { tasks, executors } = core.policy;
  // Among the rules of tasks, the innermost job's have precedence. Among the rules of executors, the outermost job's
  // do, because an inner executor, such as the command executor, only runs a step on behalf of an outer one.
  const rules = [
    tasks.get(job.definition.task),
    ...ancestors.map((each) => tasks.get(each.job.definition.task)),
    ...ancestors.map(({ terms }) => executors.get(terms.name ?? '')).reverse(),
  ];
  const owners = [job, ...ancestors.map((each) => each.job)].flatMap(({ step }) =>
    step?.owner === undefined ? [] : { pid: step.owner.pid, unless: core.world.endingMarkerOf(step.parent) },
  );
  return {
    max_output_bytes: core.settings.maxStepOutputBytes,
    ignore_pause: rules.some((each) => each?.ignore_pause) || undefined,
    cpu_priority: rules.find((each) => each?.cpu_priority)?.cpu_priority,
    session_flushed: ancestors.some(({ terms }) => executors.get(terms.name ?? '')?.flushes_steps) || undefined,
    stable_id: job.step === null ? undefined : pathKey([job.step.root, ...job.step.path]),
    owners: owners.length > 0 && executor?.sharesPids === true && !executor.isForeign ? owners : undefined,
  };
}
