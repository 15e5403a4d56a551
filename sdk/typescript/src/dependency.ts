/**
 * Gives a handler the outcomes of its job's dependencies. The broker sends small outcomes with `execute`, and the
 * others are fetched on demand.
 */
import type { JsonValue } from '@reelhost/protocol';
import type { DependencyView } from '@reelhost/protocol/internal';
import { completed, type JobOutcome, outcomeError } from './client-views.js';
import { TaskError } from './errors.js';

/** A job that was listed in the option `after`, and has ended. */
export interface Dependency {
  readonly jobId: string;
  readonly state: JobOutcome['state'];
  /**
   * Whether the dependency has failed or was cancelled, or has completed with an `exitCode` other than 0 in its result.
   * Only a job with `runIf` can have a failed dependency.
   */
  readonly failed: boolean;
  /** The dependency did not run, because of its `runIf`. */
  readonly skipped: boolean;
  /** False if the dependency failed or was cancelled before an executor received it. */
  readonly started?: boolean;
  /** Set if another user of a shared socket was involved in the dependency, and so may have chosen its result. */
  readonly foreign?: DependencyView['foreign'];
  /** Resolves with the dependency's whole result or error, whatever the size. @throws BrokerError */
  outcome(): Promise<JobOutcome>;
  /** Resolves with the dependency's result. @throws TaskError `dependency_failed` if it has none */
  result(): Promise<JsonValue>;
}

export type OutcomeFetcher = (jobId: string, signal: AbortSignal) => Promise<JobOutcome>;

export function dependencyOf(view: DependencyView, fetch: (jobId: string) => Promise<JobOutcome>): Dependency {
  const { job_id: jobId, state, failed, skipped = false, result_json: resultJson, error } = view;
  const outcome = async (): Promise<JobOutcome> => {
    if (state === 'completed') return resultJson === undefined ? fetch(jobId) : completed(resultJson);
    return error === undefined ? fetch(jobId) : { state, error: outcomeError(error) };
  };
  const result = async (): Promise<JsonValue> => {
    const end = await outcome();
    if (end.state === 'completed') return end.result;
    throw new TaskError('dependency_failed', `job ${jobId} has no result: ${end.error.message}`, { final: true });
  };
  const { started, foreign } = view;
  return {
    jobId,
    state,
    failed,
    skipped,
    ...(started === false && { started }),
    ...(foreign && { foreign }),
    outcome,
    result,
  };
}
