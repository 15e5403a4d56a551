/** Whose fault a failure is. Engine clients move work by this rule, and gateways quarantine runners by it. */

/**
 * - `input`: it would fail on any host.
 * - `host`: the host is broken, whatever the input.
 * - `suspect`: probably the host, but an input can cause it too: one that fills any disk, or a URL that nobody reaches.
 * - `unsuited`: the host is healthy, but another may do better.
 */
export type Fault = 'input' | 'host' | 'suspect' | 'unsuited';

/** Codes whose `retryable` does not tell. */
const FAULTS: ReadonlyMap<string, Fault> = new Map([
  ['disk_full', 'suspect'],
  ['session_lost', 'suspect'],
  ['internal', 'suspect'],
  ['internal_error', 'suspect'],
  ['invalid_result', 'suspect'],
  ['memory_limit', 'unsuited'],
  ['process_limit', 'unsuited'],
  ['unsupported_op', 'unsuited'],
  ['shutting_down', 'unsuited'],
  ['handed_back', 'unsuited'],
  ['op_expired', 'unsuited'],
  ['op_in_flight', 'unsuited'],
  ['timeout', 'input'],
  ['cancelled', 'input'],
]);

/**
 * Classifies the error of an op or a job. Codes are an open set: an unknown one is the input's, unless it is retryable or
 * its program could not start.
 */
export function faultOf({
  code,
  retryable,
  notStarted,
}: {
  readonly code: string;
  readonly retryable?: boolean;
  readonly notStarted?: boolean | undefined;
}): Fault {
  if (code.endsWith('_unavailable')) return 'host';
  return FAULTS.get(code) ?? (retryable === true || notStarted === true ? 'suspect' : 'input');
}
