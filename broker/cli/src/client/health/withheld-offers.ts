/**
 * Finds and describes the tasks that have `offer`, but are not offered because their table lacks `sandbox`. Neither
 * value is a safe default: an unconfined program can be made to read the owner's files, and a confined one that misses
 * its settings can succeed with another result.
 */
import type { UpConfig } from '../../config/config.js';
import type { Trouble } from './trouble.js';

export function withheldOffersOf(config: UpConfig): string[] {
  return config.task.flatMap(({ name, offer, sandbox }) => (offer === true && sandbox === undefined ? [name] : []));
}

export function withheldOfferWarning(task: string): Trouble & { readonly fix: string } {
  return {
    code: 'task_not_offered',
    message: `task ${task} is not offered: its [[task]] does not say whether it runs in a sandbox`,
    fix: 'add sandbox = true to it (or sandbox = false, if you trust every sender with your files), then run: reelhost reload',
  };
}
