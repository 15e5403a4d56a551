/** Asks the broker who submitted a job, and when. */
import type { LocalJobView } from '@reelhost/engine/internal';
import { BrokerClient, type TaskContext } from '@reelhost/sdk';
import { pathOf } from './path-arguments.js';

interface JobFacts {
  readonly task?: string;
  readonly state?: string;
  readonly parent?: unknown;
  /** The job's arguments, unless they are so large that the broker omits them. */
  readonly args?: { readonly out?: unknown } | null;
  readonly cwd?: string;
  readonly created_at?: number | null;
  readonly started_at?: number | null;
  readonly completed_at?: number | null;
}

/** Whether a watch has submitted this job or one of its ancestors. @throws if the broker cannot say */
export async function isFromWatch(
  socketPath: string | undefined,
  { jobId }: Pick<TaskContext, 'jobId'>,
): Promise<boolean> {
  const client = await BrokerClient.connect({ socketPath });
  try {
    for (let id: unknown = jobId; typeof id === 'string'; ) {
      const { data } = await client.inspect('job', { id });
      const { submitter, parent } = (data ?? {}) as { submitter?: unknown; parent?: unknown };
      // If the broker records no submitter, assume a watch, whose rules are stricter.
      if (submitter === 'watch' || submitter === undefined) return true;
      id = parent;
    }
    return false;
  } finally {
    await client.close();
  }
}

/** The times after which a change to a job's inputs deserves a warning, in Unix milliseconds. */
export interface InputsDue {
  /**
   * When the job was submitted, or when its last dependency ended if that is later, because a dependency may have
   * written the inputs.
   */
  readonly all: number;
  /**
   * The `out` of each completed dependency that belongs to the same task as this job. The task sends its jobs to a
   * fleet, so such a dependency wrote nothing on this host but its outputs.
   */
  readonly outs: readonly string[];
  /**
   * Like `all`, but for files whose paths begin with none of `outs`. For a completed dependency of the same task, it
   * uses the start time instead of the end time, because that dependency cannot have written such files.
   */
  readonly others: number;
}

/** @param defaultOut the `out` in the task's `defaults` @throws if the broker cannot say */
export async function inputsDue(
  socketPath: string | undefined,
  { jobId, task, after = [] }: Pick<TaskContext, 'jobId' | 'task' | 'after'>,
  defaultOut: unknown,
): Promise<InputsDue> {
  const client = await BrokerClient.connect({ socketPath });
  const read = async (id: string): Promise<JobFacts> => (await client.inspect('job', { id })).data as JobFacts;
  try {
    let all = (await read(jobId)).created_at ?? 0;
    let others = all;
    const outs: string[] = [];
    for (const each of after) {
      // Retention may have removed the dependency.
      const earlier = await read(each.jobId).catch((): JobFacts => ({}));
      const args = earlier.task === task && earlier.state === 'completed' ? earlier.args : undefined;
      const out = args && (args.out ?? defaultOut);
      if (out !== undefined && out !== null) outs.push(pathOf('out', out, earlier.cwd));
      all = Math.max(all, earlier.completed_at ?? 0);
      others = Math.max(others, (args && earlier.started_at) ?? earlier.completed_at ?? 0);
    }
    return { all, outs, others };
  } finally {
    await client.close();
  }
}

/**
 * Returns when a job was submitted. For a step, it returns when the step's top-level ancestor was submitted.
 * @returns Unix milliseconds
 * @throws if the broker cannot say
 */
export async function submittedAt(socketPath: string | undefined, jobId: string): Promise<number> {
  const client = await BrokerClient.connect({ socketPath });
  try {
    let job: JobFacts = { parent: jobId };
    while (typeof job.parent === 'string') job = (await client.inspect('job', { id: job.parent })).data as JobFacts;
    return job.created_at ?? 0;
  } finally {
    await client.close();
  }
}

/** @throws if the broker cannot say */
export async function viewOf(socketPath: string | undefined, jobId: string): Promise<LocalJobView> {
  const client = await BrokerClient.connect({ socketPath });
  try {
    return (await client.inspect('job', { id: jobId })).data as LocalJobView;
  } finally {
    await client.close();
  }
}

/**
 * Returns when the broker started, computed from its uptime. The uptime omits any time that the computer has slept, so
 * the result is too late by that much.
 * @returns Unix milliseconds
 * @throws if the broker cannot say
 */
export async function hostStartedAt(socketPath: string | undefined): Promise<number> {
  const client = await BrokerClient.connect({ socketPath });
  try {
    const { data } = await client.inspect('stats');
    return Date.now() - (data as { uptime_ms: number }).uptime_ms;
  } finally {
    await client.close();
  }
}
