/**
 * Builds the results that `reelhost doctor` prints. Each executor adds checks of its own. The code of a check never
 * changes, but its wording may.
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

/** Builds the result for something that works, but with a drawback. */
export function warn(code: string, message: string, fix: string): CheckResult {
  return { code, state: 'warn', message, fix };
}

export function fail(code: string, message: string, fix: string | null): CheckResult {
  return { code, state: 'fail', message, fix };
}

/** Builds the result for a check that does not apply, or cannot be decided yet. */
export function skip(code: string, message: string): CheckResult {
  return { code, state: 'skip', message, fix: null };
}
