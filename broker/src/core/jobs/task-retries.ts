/** The retries that the policy gives to each job of a task, unless the job names its own. They are fixed at its enqueue. */
import type { EnqueueOptions } from '@reelhost/protocol';
import type { JobDefinition } from '../model/job.js';
import type { Core } from '../state.js';

/** The definition of a new job. */
export function withTaskRetries(core: Core, definition: JobDefinition, options: EnqueueOptions): JobDefinition {
  const retries = core.policy.tasks.get(definition.task)?.retries;
  if (retries === undefined || definition.sessionId !== null || namesRetries(core, options)) return definition;
  return { ...definition, maxAttempts: Math.min(retries, core.settings.maxRetries) + 1, hasTaskRetries: true };
}

/** The definition of a repeated request. It means the known job, even if the policy has changed since. */
export function withKnownRetries(
  core: Core,
  definition: JobDefinition,
  options: EnqueueOptions,
  { maxAttempts, hasTaskRetries }: JobDefinition,
): JobDefinition {
  if (hasTaskRetries !== true) return definition;
  return {
    ...definition,
    hasTaskRetries,
    maxAttempts: namesRetries(core, options) ? definition.maxAttempts : maxAttempts,
  };
}

function namesRetries({ settings }: Core, { retries, explicit_retries }: EnqueueOptions): boolean {
  return explicit_retries === true || retries !== settings.defaultRetries;
}
