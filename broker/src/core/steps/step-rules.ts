/** Computes the rules that a step inherits from its ancestors. Its executor gets them with `execute`. */
import type { Execute } from '@reelhost/protocol';
import type { Job } from '../model/job.js';
import { pathKey } from '../model/step-record.js';
import type { Core } from '../state.js';
import { ancestorsOf } from './lending.js';

/** Undefined unless the job is a step or a part of one. */
export function stepRulesOf(core: Core, job: Job): Execute['step_rules'] {
  const ancestors = ancestorsOf(core, job);
  if (ancestors.length === 0) return undefined;
  const { tasks, executors } = core.policy;
  // The nearest task has precedence, but among executors the outermost has, because an inner one, such as the command
  // executor, only runs a step on behalf of an outer one.
  const rules = [
    tasks.get(job.definition.task),
    ...ancestors.map((each) => tasks.get(each.job.definition.task)),
    ...ancestors.map(({ terms }) => executors.get(terms.name ?? '')).reverse(),
  ];
  return {
    max_output_bytes: core.settings.maxStepOutputBytes,
    ignore_pause: rules.some((each) => each?.ignore_pause) || undefined,
    cpu_priority: rules.find((each) => each?.cpu_priority)?.cpu_priority,
    session_flushed: ancestors.some(({ terms }) => executors.get(terms.name ?? '')?.flushes_steps) || undefined,
    stable_id: job.step === null ? undefined : pathKey([job.step.root, ...job.step.path]),
  };
}
