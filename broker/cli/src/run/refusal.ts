/**
 * Rejects an ffmpeg command at submission if its arguments are invalid. The command's files are not checked, because
 * they may not exist yet.
 */
import type { JobOutcome } from '@reelhost/sdk';
import type { Command } from './submit.js';

/** Returns the failure with which the command's job would end, or undefined if the command may run. */
export async function refusalOf({ argv, preset, unchecked }: Command): Promise<JobOutcome | undefined> {
  if (unchecked === true || preset !== undefined) return undefined;
  const { checkText, localMessage } = await import('@reelhost/executor-ffmpeg/internal');
  const denial = checkText(argv);
  if (denial === undefined) return undefined;
  const details = { rule: denial.rule };
  const error = { type: 'argv_not_allowed', message: localMessage(denial), retryable: false, details };
  return { state: 'discarded', error };
}
