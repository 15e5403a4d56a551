/** Says why a part of a job's output is missing. */
import type { GapReason } from './pieces.js';

const GAPS: Readonly<Record<GapReason, string>> = {
  limit: 'over the limit max_output_bytes or max_output_total_bytes',
  full: 'the disk was full',
  dropped: 'the executor could not deliver it in time',
  failed: 'a file could not be written, or is damaged',
};

const STEP_LIMITS = 'over the limit max_step_output_bytes, or max_output_bytes for standard error';

export function gapText(
  { reason, bytes }: { readonly reason: GapReason; readonly bytes?: number },
  isStep = false,
): string {
  const why = isStep && reason === 'limit' ? STEP_LIMITS : GAPS[reason];
  return `${bytes === undefined ? 'output is' : `${bytes} bytes of output are`} missing here: ${why}`;
}

/** Says that all output of the job with this name is gone. */
export function removalText(job: string): string {
  return `the output of ${job} was removed, by "reelhost remove" or to keep all output within max_output_total_bytes`;
}
