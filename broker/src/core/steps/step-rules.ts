/** What a step inherits from the jobs that it runs within. Its executor gets this with `execute`. */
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
  // The nearest task decides first. An inner executor, such as that of commands, only runs a step for an outer one.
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
