/** Asks the broker where a job comes from, and when it came. */
import { BrokerClient, type TaskContext } from '@reelhost/sdk';

/** Whether a watch has submitted the job, or a job of which it is a step. @throws if the broker cannot say */
export async function isFromWatch(
  socketPath: string | undefined,
  { jobId }: Pick<TaskContext, 'jobId'>,
): Promise<boolean> {
  const client = await BrokerClient.connect({ socketPath });
  try {
    for (let id: unknown = jobId; typeof id === 'string'; ) {
      const { data } = await client.inspect('job', { id });
      const { submitter, parent } = (data ?? {}) as { submitter?: unknown; parent?: unknown };
      // A broker that records no submitter leaves the question open.
      if (submitter === 'watch' || submitter === undefined) return true;
      id = parent;
    }
    return false;
  } finally {
    await client.close();
  }
}

/**
 * From when on a job's inputs should stay as they are: its submission, or the end of the last job that it has waited for,
 * which may have made them. @returns Unix milliseconds @throws if the broker cannot say
 */
export async function inputsDueAt(
  socketPath: string | undefined,
  { jobId, after = [] }: Pick<TaskContext, 'jobId' | 'after'>,
): Promise<number> {
  const client = await BrokerClient.connect({ socketPath });
  const timeOf = async (id: string, field: 'created_at' | 'completed_at'): Promise<number> =>
    Number(((await client.inspect('job', { id })).data as Record<string, unknown>)[field] ?? 0);
  try {
    let dueAt = await timeOf(jobId, 'created_at');
    // An earlier job may have left the history.
    for (const earlier of after) dueAt = Math.max(dueAt, await timeOf(earlier.jobId, 'completed_at').catch(() => 0));
    return dueAt;
  } finally {
    await client.close();
  }
}

/** @returns Unix milliseconds @throws if the broker cannot say */
export function submittedAt(socketPath: string | undefined, jobId: string): Promise<number> {
  return inputsDueAt(socketPath, { jobId, after: [] });
}
