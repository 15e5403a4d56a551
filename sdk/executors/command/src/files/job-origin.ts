/** Asks the broker where a job comes from. Only a job with a link in the path of its input or of `out` needs that. */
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
