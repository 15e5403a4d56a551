/**
 * Recognises and explains the wait for the built-in ffmpeg executor's probes, which can take minutes on a busy host.
 */
import { shellWord } from '@reelhost/protocol/internal';
import type { UpPartStatus } from '../state-dir/status-file.js';

/**
 * The longest wait for the ffmpeg executor's start-up tests (probes). It exceeds the sum of their time limits, so an
 * executor that needs longer is stuck elsewhere.
 */
export const PROBING_WITHIN_MS = 3_600_000;
const MIN_POLL_MS = 50;
const MAX_POLL_MS = 1_000;
/** The delay before the next poll, as a fraction of the time waited so far. */
const POLL_SHARE = 0.05;

export const PROBING_TEXT = 'it is still testing ffmpeg and its sandbox, which can take minutes on a busy host';

export function isFfmpeg({ name }: UpPartStatus): boolean {
  return /^executor ffmpeg\b/.test(name);
}

/**
 * Whether a component that has not registered yet can be assumed to be running its start-up tests. Only the built-in
 * ffmpeg executor counts: it registers once its tests end, whereas an owner's executor may never register.
 */
export function isProbing(part: UpPartStatus): boolean {
  const { builtIn, phase, since } = part;
  return isFfmpeg(part) && builtIn === true && phase === 'running' && Date.now() - since < PROBING_WITHIN_MS;
}

/**
 * Returns the delay before the next poll of the broker. It grows with the time waited, because polling takes CPU time
 * from the executor's start-up tests.
 */
export function pollDelayMs(waitingSince: number): number {
  return Math.min(MAX_POLL_MS, Math.max(MIN_POLL_MS, (Date.now() - waitingSince) * POLL_SHARE));
}

/** Returns the advice for a start-up test that has timed out. `executor` is missing if it was started by hand. */
export function restartAdvice(executor: string | null | undefined): string {
  if (!executor) return 'restart the ffmpeg executor when the host is less busy';
  return `run "reelhost restart ${shellWord(executor)}" when the host is less busy`;
}
