/** Finds what a `[[task]]` will expect of its jobs once it has finished the running ones and restarted. */
import { argumentAttributes, sentAttributes } from '@reelhost/daemon/tasks/command-task';
import { readStdinPlaceholder } from '@reelhost/daemon/tasks/job-placeholders';
import type { UpConfig } from '../../config/config.js';

/** Returns the attributes against which `submit` checks a job. A task that a reload has removed has none. */
export function plannedAttributes(task: string, config: UpConfig): Record<string, unknown> {
  const block = config.task.find(({ name }) => name === task);
  if (block === undefined) return {};
  const { command, outputs, env, defaults = {}, inputs, stdin = '', gateway } = block;
  if (gateway !== undefined) return sentAttributes(gateway, inputs, defaults);
  const templates = { program: command[0] ?? '', templates: command.slice(1), outputs, variables: env };
  return argumentAttributes({ ...templates, defaults, inputs: inputs ?? [], stdin: readStdinPlaceholder(stdin) });
}
