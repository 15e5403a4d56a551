/** Decides what a watch does next when a file's job did not succeed. */
import { UNSTARTED } from '@reelhost/daemon/kept/task-copies';
import { fieldsOf } from '../../core/json-fields.js';

/** Describes how a watched file's job has failed. */
export interface Failure {
  /** The error code of the job. */
  readonly type: string;
  readonly retryable: boolean;
  readonly details?: unknown;
  readonly isCancelled: boolean;
  /** A folder of the watch was missing during the job. */
  readonly lostFolder?: boolean;
  /**
   * How many of the file's encodes have failed with a disk error, including this one. An error does not count if a
   * folder of the watch was missing, see encode-attempts.ts.
   */
  readonly diskErrors?: number | undefined;
  /** How many of the file's encodes have failed with a memory shortage (`isShortage`), including this one. */
  readonly shortages?: number | undefined;
}

/**
 * What the watch does after a failure:
 * - `failed`: it ignores the file until the file changes.
 * - `look`: it leaves the file to the next scan, because the file has changed or disappeared.
 * - `hold`: it briefly delays all files, because this file did not cause the failure.
 * - `rest`: it delays only this file, for longer, so that a file that is too large for the disk blocks no others.
 */
export type NextStep = 'failed' | 'look' | 'hold' | 'rest';

export const DISK_UNAVAILABLE = 'disk_unavailable';

/**
 * A file fails for good at this many disk errors. Earlier ones are retried, because a network share may reconnect. Each
 * retry delays all files, so without a limit one bad sector would delay them for ever.
 */
const MAX_DISK_ERRORS = 3;
/** A file fails for good at this many memory shortages, because it may need more memory than the host has. */
const MAX_SHORTAGES = 3;
/**
 * How often in a row a file is tried when the failures have an external cause, such as a full disk. The file then waits
 * for a long time (`rest`), or fails under `--once`. Disk errors and memory shortages have their own limits above, and
 * tasks have further rules in `afterTaskFailure`.
 */
const MAX_ATTEMPTS = 3;
/** Error codes whose cause is not the watched file. All retryable errors are treated likewise. */
const UNRELATED_TO_FILE = new Set(['disk_full', 'output_folder', 'ffmpeg_unavailable', 'not_local', 'client_closed']);
/** Error codes whose cause is not the watched file, for a task that is sent to a fleet. */
const UNRELATED_TO_SENT_FILE = new Set(['disk_full', 'gateway_away', 'store_failed']);
/** Only a person can correct a token error, so a watch with `--once` does not retry it. */
const BAD_TOKEN = new Set(['refused', 'token_missing']);
const INPUT_CHANGED_OR_MISSING = new Set(['input_changed', 'input_missing']);

/**
 * Whether an encode has failed with a memory shortage, which means that it was killed while within its own memory
 * limit. A chunked encode never counts, because its failure is marked as retryable. Neither does a stored failure
 * that does not say why the encode was killed.
 */
export function isShortage({ type, retryable, details }: Failure): boolean {
  const { reason } = fieldsOf(details);
  return type === 'memory_limit' && !retryable && (reason === 'killed' || reason === 'shared_bound');
}

/** Whether a disk error has kept a task's program from starting, so that another job repeats nothing. */
export function isUnstarted({ type, details }: Pick<Failure, 'type' | 'details'>): boolean {
  return type === 'file_error' && fieldsOf(details)['reason'] === UNSTARTED.reason;
}

/**
 * Decides what the watch does after a file's encode has failed.
 * @param attempt how often the file was tried before
 * @param mustEnd whether the watch exits when all files are done (`--once`)
 */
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

/**
 * Like `afterFailure`, for a task. A task may have side effects, so it is retried only if it is sent to a fleet, which
 * requires it to be idempotent.
 */
export function afterTaskFailure(
  failure: Failure & { readonly isSent: boolean },
  attempt: number,
  mustEnd: boolean,
): NextStep {
  const mayPass = UNRELATED_TO_SENT_FILE.has(failure.type) || (BAD_TOKEN.has(failure.type) && !mustEnd);
  if (!failure.isSent || !mayPass) return 'failed';
  const next = afterFailure({ ...failure, retryable: true }, attempt, mustEnd);
  // Delay all files, because none can succeed while the gateway is unreachable.
  return next === 'rest' && failure.type === 'gateway_away' ? 'hold' : next;
}
