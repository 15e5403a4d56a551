/** What commands know and say about the probes of the built-in ffmpeg executor, which take minutes on a busy host. */
import { shellWord } from '@reelhost/protocol/internal';
import type { UpPartStatus } from '../state-dir/status-file.js';

/** More than the time limits of all its probes together. An executor that needs longer is stuck in something else. */
export const PROBING_WITHIN_MS = 3_600_000;
const MIN_POLL_MS = 50;
const MAX_POLL_MS = 1_000;
/** The part of the time waited so far that passes until the next poll. */
const POLL_SHARE = 0.05;

export const PROBING_TEXT = 'it is still testing ffmpeg and its sandbox, which can take minutes on a busy host';

export function isFfmpeg({ name }: UpPartStatus): boolean {
  return /^executor ffmpeg\b/.test(name);
}

/** For a part that has not registered. Our executor does that after its probes, but an owner's may never do it. */
export function isProbing(part: UpPartStatus): boolean {
  const { builtIn, phase, since } = part;
  return isFfmpeg(part) && builtIn === true && phase === 'running' && Date.now() - since < PROBING_WITHIN_MS;
}

/** It grows with the wait, because the broker's answers take CPU time that the probes need. */
export function pollDelayMs(waitingSince: number): number {
  return Math.min(MAX_POLL_MS, Math.max(MIN_POLL_MS, (Date.now() - waitingSince) * POLL_SHARE));
}

/** What to do after a self-test has timed out. An executor that was started by hand has no name. */
export function restartAdvice(executor: string | null | undefined): string {
  if (!executor) return 'restart the ffmpeg executor when the host is less busy';
  return `run "reelhost restart ${shellWord(executor)}" when the host is less busy`;
}
