/** Decides what follows when the job of a film did not succeed. */
import { fieldsOf } from '../client/json-fields.js';

/** How the job has ended. */
export interface Failure {
  /** The code of its error. */
  readonly type: string;
  readonly retryable: boolean;
  readonly details?: unknown;
  readonly isCancelled: boolean;
  /** A folder of the watch was missing during the job. */
  readonly lostFolder?: boolean;
  /** How many disk errors count against the file, this one included. */
  readonly diskErrors?: number | undefined;
  /** The same for shortages of memory. */
  readonly shortages?: number | undefined;
}

/**
 * - `failed`: the film is left alone until it changes.
 * - `look`: the film has changed or gone, and the next look knows.
 * - `hold`: the cause is not the film, so all films wait for a moment.
 * - `rest`: the same, and this film waits for longer. One that is too large for the disk must not stop the others.
 */
export type NextStep = 'failed' | 'look' | 'hold' | 'rest';

export const DISK_UNAVAILABLE = 'disk_unavailable';

/** A disk error may be a share that reconnects, or a bad sector, which must not hold up all other files for ever. */
const MAX_DISK_ERRORS = 3;
/** Likewise, memory may be short for a moment, or always too short for this file. */
const MAX_SHORTAGES = 3;
/** After so many causes of another kind a film rests. */
const MAX_ATTEMPTS = 3;
/** Errors that say nothing about the film, besides all retryable ones. */
const UNRELATED_TO_FILE = new Set(['disk_full', 'output_folder', 'ffmpeg_unavailable', 'not_local', 'client_closed']);
/** The same for a task that is sent to a fleet. */
const UNRELATED_TO_SENT_FILE = new Set(['disk_full', 'gateway_away', 'store_failed']);
/** Only a person can correct these, and a watch that must end does not wait for one. */
const BAD_TOKEN = new Set(['refused', 'token_missing']);
const INPUT_CHANGED_OR_MISSING = new Set(['input_changed', 'input_missing']);

/**
 * Whether an encode in one piece was killed although it kept within its own bound of memory. The failure of a chunked one
 * is retryable, and an executor before 0.13.0 gives no reason.
 */
export function isShortage({ type, retryable, details }: Failure): boolean {
  const { reason } = fieldsOf(details);
  return type === 'memory_limit' && !retryable && (reason === 'killed' || reason === 'shared_bound');
}

/** @param attempt how often it was tried before @param mustEnd the watch ends when all films are done */
export function afterFailure(failure: Failure, attempt: number, mustEnd: boolean): NextStep {
  const { type, retryable, isCancelled, lostFolder = false, diskErrors = 0, shortages = 0 } = failure;
  if (isCancelled) return 'failed';
  if (type === DISK_UNAVAILABLE) return diskErrors < MAX_DISK_ERRORS ? 'hold' : 'failed';
  if (isShortage(failure)) return shortages < MAX_SHORTAGES ? 'hold' : 'failed';
  const isLast = !lostFolder && (attempt + 1) % MAX_ATTEMPTS === 0;
  if (isLast && mustEnd) return 'failed';
  if (INPUT_CHANGED_OR_MISSING.has(type)) return 'look';
  if (!UNRELATED_TO_FILE.has(type) && !retryable) return 'failed';
  return isLast ? 'rest' : 'hold';
}

/** The same for a task. It may have side effects, so only one that is sent to a fleet, and thus idempotent, runs again. */
export function afterTaskFailure(
  failure: Failure & { readonly isSent: boolean },
  attempt: number,
  mustEnd: boolean,
): NextStep {
  const mayPass = UNRELATED_TO_SENT_FILE.has(failure.type) || (BAD_TOKEN.has(failure.type) && !mustEnd);
  if (!failure.isSent || !mayPass) return 'failed';
  const next = afterFailure({ ...failure, retryable: true }, attempt, mustEnd);
  // No other file would fare better meanwhile.
  return next === 'rest' && failure.type === 'gateway_away' ? 'hold' : next;
}
