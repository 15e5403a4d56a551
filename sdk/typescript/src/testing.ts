/** Runs a handler without a broker, for its tests. */
import { basename, dirname, resolve } from 'node:path';
import { type Execute, type JsonValue, type ProgressReport, RawJson } from '@reelhost/protocol';
import { completed, type JobOutcome, type OutcomeError } from './client-views.js';
import type { AbortReason, Report } from './core/execution-table.js';
import { type JsonInput, jsonTextOf } from './core/json-text.js';
import { describeFailure, TaskError } from './errors.js';
import { DEFAULT_ABORT_GRACE_MS } from './local-executor.js';
import { NO_LIMITS_YET, Run } from './run.js';
import { type TaskDefinition, type TaskHandler, taskDefinition } from './task-definition.js';

/** The settings of the job that {@link runTask} simulates. */
export interface TestJob {
  /** The directory of the job's session. */
  readonly workspace?: string | undefined;
  /**
   * Stops the job when it fires, e.g. `AbortSignal.timeout(100)`. If it has already fired, the handler still starts,
   * and its abort signal fires at its first `await`.
   */
  readonly cancel?: AbortSignal | undefined;
  /** Why the job is stopped; default `cancel`. */
  readonly reason?: AbortReason | undefined;
  readonly timeoutMs?: number | undefined;
  /** The units that the job holds: `{ gpu: ['1'] }`. */
  readonly units?: Readonly<Record<string, readonly string[]>> | undefined;
  /** The results of its dependencies. A `TaskError` stands for one that has failed. */
  readonly after?: readonly (JsonValue | JsonInput | TaskError)[] | undefined;
}

/** How a handler ended, with everything that it reported as progress. */
export type TestOutcome = JobOutcome & { readonly progress: readonly ProgressReport[] };

const IDS = { request_id: 'test', reservation_id: 'test', execution_id: 'test', job_id: '1'.padStart(32, '0') };

/**
 * Runs a handler as an executor does. If the handler throws a `TaskError`, the returned outcome holds that error.
 * @throws anything else that the handler throws before its abort signal has fired, because that is a bug
 */
export async function runTask(
  given: TaskHandler | TaskDefinition,
  args: JsonInput | RawJson = {},
  job: TestJob = {},
): Promise<TestOutcome> {
  const written = args instanceof RawJson ? args : jsonTextOf(args);
  if ('fault' in written) throw new TypeError(`args cannot be sent: ${written.fault}`);
  const definition = taskDefinition(given);
  const bugs: unknown[] = [];
  const handler: TaskHandler = async (values, context) => {
    try {
      return await definition.handler(values, context);
    } catch (error) {
      if (!(error instanceof TaskError) && !context.signal.aborted) bugs.push(error);
      throw error;
    }
  };
  const folder = job.workspace === undefined ? undefined : resolve(job.workspace);
  const outcomes = new Map(job.after?.map((end, at) => [String(at + 2).padStart(32, '0'), dependencyOutcome(end)]));
  const order: Execute = {
    type: 'execute',
    ...IDS,
    task: 'test',
    args: RawJson.trusted(written.text),
    timeout_ms: job.timeoutMs ?? 86_400_000,
    units: job.units ?? {},
    after: [...outcomes].map(([job_id, { state }]) => ({ job_id, state, failed: state !== 'completed' })),
    ...(folder === undefined ? {} : { session_id: basename(folder) }),
  };
  const progress: ProgressReport[] = [];
  const report = await new Promise<Report>((ended) => {
    const run = new Run(order, DEFAULT_ABORT_GRACE_MS, {
      limits: () => ({ ...NO_LIMITS_YET, sessionsDir: folder === undefined ? undefined : dirname(folder) }),
      progress: (latest) => void progress.push(latest),
      isTest: true,
      fetchOutcome: async (jobId) => outcomes.get(jobId) as JobOutcome,
      ended,
      log: () => undefined,
      stuck: () => 'abandon',
    });
    const stop = (): void => run.abort(job.reason ?? 'cancel');
    job.cancel?.addEventListener('abort', stop, { once: true });
    void run.start({ ...definition, handler });
    // A signal that has already fired sends no event.
    if (job.cancel?.aborted) stop();
  });
  if (bugs.length > 0) throw bugs[0];
  return { ...outcomeOf(report), progress };
}

function dependencyOutcome(end: JsonValue | JsonInput | TaskError): JobOutcome {
  if (!(end instanceof TaskError)) return completed(JSON.stringify(end));
  return outcomeOf({ type: 'failed', error: describeFailure(end, true, Number.POSITIVE_INFINITY) });
}

function outcomeOf(report: Report): JobOutcome {
  if (report.type === 'succeeded') return completed(report.result);
  if (report.type === 'interrupted') {
    return { state: 'cancelled', error: { type: 'interrupted', message: 'the executor is stopping', retryable: true } };
  }
  const { cancelled, ...error } = JSON.parse(report.error) as OutcomeError & { readonly cancelled?: boolean };
  const state = cancelled === true && error.type === 'cancelled' ? 'cancelled' : 'discarded';
  return { state, error: { ...error, retryable: error.retryable ?? false } };
}
