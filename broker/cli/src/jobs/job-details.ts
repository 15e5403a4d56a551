/** Reads what the lists of the broker leave out: arguments, result and error of one job. */

import { stateDirOf } from '@reelhost/daemon/host/state-dir';
import { readPeakMemory } from '@reelhost/daemon/output/peak-memory';
import { outputDirOf } from '@reelhost/daemon/output/pieces';
import { type BrokerClient, BrokerError } from '@reelhost/sdk';
import { inspect } from '../client/connect/connection.js';
import { shownError } from '../client/jobs/executor-death.js';
import { type Fields, fieldsOf, textOf } from '../core/json-fields.js';

export interface JobDetails {
  readonly task: string;
  readonly args: unknown;
  /** The command line of `submit -- COMMAND`. Only the host's owner can see it. */
  readonly command?: string;
  /** The last attempt before `reelhost edit` changed the command. Absent if there was none. */
  readonly editedAfterAttempt?: number | undefined;
  /** The paths of `--outputs`. Empty for `--no-outputs`. */
  readonly outputs?: readonly string[] | undefined;
  readonly queue: string;
  /** The number of its latest attempt, or 0 before the first. */
  readonly attempt: number;
  /** The number of its last allowed attempt. It grows with `reelhost retry`. */
  readonly maxAttempts: number;
  /** The executor of its latest attempt. Null if it has not run, or if the broker no longer knows. */
  readonly executor: {
    /** Its name in the configuration, or else the id that it gave itself. */
    readonly name: string;
    /** The name and version of its program. Null if it names none. */
    readonly software: string | null;
    /** Null if the broker knew no process for it. */
    readonly pid: number | null;
  } | null;
  /** The interruptions that count against `max_interruptions`. */
  readonly interruptions: number;
  readonly timeoutMs: number;
  readonly priority: number;
  /** The ids of the jobs that it depends on. */
  readonly after: readonly string[];
  /** Its `--run-if`: `success`, `failure` or `always`. */
  readonly runIf: string;
  /** How many units of each resource it asks for. */
  readonly uses: Fields;
  /** The named units that it holds now. */
  readonly units: Readonly<Record<string, readonly string[]>>;
  /** The named units that its last attempt had. Empty until it has ended. */
  readonly usedUnits: Readonly<Record<string, readonly string[]>>;
  /** The sampled peak memory of its last attempt. Null until it has ended, and without a sample. */
  readonly peakMemoryBytes: number | null;
  /** The sampled peak of its last attempt's memory on the host's found cards, so far. Null without a sample. */
  readonly peakGpuMemoryBytes: number | null;
  /** Whether the job needs the whole host. */
  readonly exclusive: boolean;
  /** The folder that it was submitted from. Null if the client gave none. */
  readonly cwd: string | null;
  /** What has submitted the job, such as `cli` or `watch`. */
  readonly submitter?: string | undefined;
  /** The result as the executor sent it. Null without a result. */
  readonly resultJson: string | null;
  /** The error of the last failed attempt, with `type`, `message`, and perhaps `traceback` and `details`. */
  readonly error: Fields | null;
  /** The end of its program's standard error. */
  readonly stderr: string | null;
}

/** Finds the job to retry: this one, or the first in the chain of dependencies that failed before it. */
export async function firstFailure(
  client: BrokerClient,
  id: string,
  details: JobDetails,
): Promise<{ readonly id: string; readonly details: JobDetails }> {
  const { type, details: facts } = details.error ?? {};
  const parentId = type === 'dependency_failed' ? textOf(fieldsOf(facts)['job_id']) : null;
  // Follow the id only if the job really depends on it, because an executor can report any error type and details.
  const parent = parentId !== null && details.after.includes(parentId) && (await readDetails(client, parentId));
  return parent ? firstFailure(client, parentId, parent) : { id, details };
}

/** Returns undefined if the broker has just removed the job. */
export async function readDetails(client: BrokerClient, id: string): Promise<JobDetails | undefined> {
  try {
    const job = (await inspect(client, 'job', { id })).data;
    const completed = job.state === 'completed' ? await client.result(id) : undefined;
    const error = completed === undefined ? shownError(job.error ?? null) : null;
    const { stderrTail, stderr } = fieldsOf(completed?.result ?? error?.['details']);
    const stateDir = stateDirOf(client.terms);
    const lastStart = job.completed_at === null ? null : job.started_at;
    return {
      task: job.task,
      args: job.args,
      queue: job.queue,
      attempt: job.attempt,
      maxAttempts: job.max_attempts,
      executor: job.executor ?? null,
      interruptions: job.interruptions ?? 0,
      timeoutMs: job.timeout_ms ?? 0,
      priority: job.priority ?? 0,
      after: job.after ?? [],
      runIf: job.run_if ?? 'success',
      uses: job.uses ?? {},
      units: job.units ?? {},
      usedUnits: job.used_units ?? {},
      peakMemoryBytes: stateDir && lastStart ? readPeakMemory(outputDirOf(stateDir), id, lastStart) : null,
      peakGpuMemoryBytes:
        stateDir && job.started_at
          ? readPeakMemory(outputDirOf(stateDir), id, job.started_at, 'peak-gpu-memory')
          : null,
      exclusive: job.exclusive === true,
      cwd: job.cwd || null,
      submitter: job.submitter,
      resultJson: completed?.resultJson ?? null,
      error,
      stderr: textOf(stderrTail) ?? textOf(stderr),
    };
  } catch (error) {
    if (error instanceof BrokerError && ['not_found', 'job_expired'].includes(error.code)) return undefined;
    throw error;
  }
}
