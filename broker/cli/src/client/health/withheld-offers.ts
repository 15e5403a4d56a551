/**
 * Finds and describes the tasks that have `offer`, but are not offered because their table lacks `sandbox`. Neither
 * value is a safe default: an unconfined program can be made to read the owner's files, and a confined one that misses
 * its settings can succeed with another result.
 */
import type { UpConfig } from '../../config/config.js';
import { ofFile } from '../../config/drop-in-files.js';
import type { Trouble } from './trouble.js';

export function withheldOffersOf(config: UpConfig): string[] {
  return config.task.flatMap(({ name, offer, sandbox }) => (offer === true && sandbox === undefined ? [name] : []));
}

/** `definitions` are the tasks' tables or their components, which say in which file a task is. */
export function withheldOfferWarnings(
  tasks: readonly string[] | undefined,
  definitions: readonly { readonly name: string; readonly definedIn?: string | undefined }[],
): (Trouble & { readonly fix: string })[] {
  const fileOf = (task: string): string | undefined =>
    definitions.find(({ name }) => name === task || name === `task ${task}`)?.definedIn;
  return (tasks ?? []).map((task) => ({
    code: 'task_not_offered',
    message: `task ${task}${ofFile(fileOf(task))} is not offered: its [[task]] does not say whether it runs in a sandbox`,
    fix: 'add sandbox = true to it (or sandbox = false, if you trust every sender with your files), then run: reelhost reload',
  }));
}
