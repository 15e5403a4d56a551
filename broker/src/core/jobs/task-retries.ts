/** Applies a task's `retries` from the policy to jobs that set none. The number is fixed when a job is enqueued. */
import type { EnqueueOptions } from '@reelhost/protocol';
import type { JobDefinition } from '../model/job.js';
import type { Core } from '../state.js';

/** Returns a new job's definition with its task's retries, unless the job sets its own or belongs to a session. */
export function withTaskRetries(core: Core, definition: JobDefinition, options: EnqueueOptions): JobDefinition {
  const retries = core.policy.tasks.get(definition.task)?.retries;
  if (retries === undefined || definition.sessionId !== null || namesRetries(core, options)) return definition;
  return { ...definition, maxAttempts: Math.min(retries, core.settings.maxRetries) + 1, hasTaskRetries: true };
}

/**
 * Returns the definition of a repeated `enqueue` with the `retries` that the existing job got from the policy file. The
 * request then still matches the job after that file has changed.
 */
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
