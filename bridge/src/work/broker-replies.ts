/** Classifies the broker's errors, converts its outcomes, and derives the submission ids of remote ops. */
import { hash } from 'node:crypto';
import { type JobError, redactLine } from '@reelhost/protocol';
import { type BrokerClient, BrokerError, type JobOutcome } from '@reelhost/sdk';
import type { OpOutcome, OpRef } from '../core/work.js';

/** After one of these errors the effect is repeated, at the latest on the next connection. */
export const TRANSIENT_CODES: ReadonlySet<string> = new Set([
  'unavailable',
  'connection_closed',
  'not_running',
  'connect_timeout',
  'request_timeout',
  'unknown_outcome',
  'client_closed',
  'shutting_down',
]);
/** These errors mean that the session id is taken, by another bridge or by an earlier lease of the same job. */
export const USED_ID_CODES: ReadonlySet<string> = new Set(['session_closed', 'session_conflict']);
/** These errors mean that the session of a running job is lost. */
export const LOST: ReadonlySet<string> = new Set(['session_not_found', 'session_closed', 'session_lost']);

/**
 * Derives an op's submission id, so that the same op of a bridge's session always maps to the same job at the broker.
 */
export function submissionIdOf(owner: string, { localId, opId }: OpRef): string {
  return `op:${hash('sha256', JSON.stringify([owner, localId, opId]))}`;
}

/**
 * Derives an op's submission id as release 0.1.0 (d1403b0) did. Sessions opened by that release keep these ids, because
 * the broker would not recognise a repeated op under a new id, and would run it again.
 */
export function earlierSubmissionIdOf({ localId, opId }: OpRef): string {
  return `op:${hash('sha256', `${localId}|${opId}`)}`;
}

export function outcomeOf(outcome: JobOutcome): OpOutcome {
  if (outcome.state === 'completed') return { ok: true, resultText: outcome.resultJson };
  return failureOf(outcome.error, outcome.error.details);
}

function failureOf({ type, message, retryable }: Omit<JobError, 'details'>, details: unknown): OpOutcome {
  const notStarted = (details as { notStarted?: unknown } | null | undefined)?.notStarted === true;
  return {
    ok: false,
    code: type,
    message: redactLine(message),
    retryable: retryable === true,
    ...(notStarted && { notStarted }),
  };
}

export function codeOf(error: unknown): string {
  return error instanceof Error && 'code' in error ? String(error.code) : 'error';
}

/** Waits at most `ms` for the promise. @throws BrokerError `request_timeout` */
export async function within<T>(promise: Promise<T>, ms: number): Promise<T> {
  let timer: NodeJS.Timeout | undefined;
  const late = new Promise<never>((_resolve, reject) => {
    timer = setTimeout(() => reject(new BrokerError('request_timeout', `no answer within ${ms} ms`)), ms);
  });
  try {
    return await Promise.race([promise, late]);
  } finally {
    clearTimeout(timer);
    promise.catch(() => undefined);
  }
}

/**
 * Looks up a job's outcome at the broker, without starting the job. Returns null if it is unknown or unfinished.
 * @throws BrokerError if the lookup fails
 */
export async function recalledOutcome(client: BrokerClient | null, jobId: string): Promise<OpOutcome | null> {
  if (client === null) throw new BrokerError('unavailable', 'the broker is not connected');
  try {
    return { ok: true, resultText: (await client.result(jobId)).resultJson };
  } catch (error) {
    if (!(error instanceof BrokerError)) throw error;
    const { jobError } = error.details;
    if (jobError !== undefined) return failureOf(jobError, jobError.details?.value());
    if (error.code === 'job_expired') return { ok: false, code: error.code, message: error.message, retryable: false };
    if (error.code === 'not_found' || error.code === 'result_not_ready') return null;
    throw error;
  }
}
