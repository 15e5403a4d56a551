/**
 * What `reelhost doctor` prints. Each executor brings checks of its own. The code of a check never changes, its words
 * may.
 */

export interface CheckResult {
  /** The name of the check, for programs. */
  readonly code: string;
  readonly state: 'pass' | 'warn' | 'fail' | 'skip';
  readonly message: string;
  /** What to do; null when nothing is to be done. */
  readonly fix: string | null;
}

export function pass(code: string, message: string): CheckResult {
  return { code, state: 'pass', message, fix: null };
}

/** It works, with a drawback. */
export function warn(code: string, message: string, fix: string): CheckResult {
  return { code, state: 'warn', message, fix };
}

export function fail(code: string, message: string, fix: string | null): CheckResult {
  return { code, state: 'fail', message, fix };
}

/** It does not apply, or cannot be known yet. */
export function skip(code: string, message: string): CheckResult {
  return { code, state: 'skip', message, fix: null };
}
