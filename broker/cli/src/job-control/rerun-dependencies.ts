/** Decides which jobs the new jobs of `reelhost rerun` depend on. */
import type { JobView } from '@reelhost/protocol/internal';
import type { BrokerClient } from '@reelhost/sdk';
import { inspect } from '../client/connect/connection.js';
import { inBatches, type JobEntry } from '../client/jobs/history.js';
import { shortId } from '../client/jobs/job-ids.js';
import { usage } from '../exit-codes.js';

export interface Dependencies {
  /** The dependencies, by the ids of the old jobs. */
  readonly after: readonly string[];
  /** False if a dependency has been removed. */
  readonly isComplete: boolean;
  readonly notes: readonly string[];
}

/**
 * Returns the dependencies for the rerun of `job`.
 * @param together the ids of all jobs that this command reruns
 * @throws CommandError usage if the job needs a dependency that has been removed
 */
export async function dependenciesOf(
  client: BrokerClient,
  job: JobEntry,
  { after = [], run_if: runIf }: Pick<JobView, 'after' | 'run_if'>,
  together: ReadonlySet<string>,
): Promise<Dependencies> {
  const isKept = async (id: string): Promise<boolean> =>
    (await inspect(client, 'jobs', { id, limit: 1 })).data.length > 0;
  const old = after.filter((id) => !together.has(id));
  const isComplete = !(await inBatches(old, isKept)).includes(false);
  if (isComplete) return { after, isComplete, notes: old.length === 0 ? [] : [noteOnOld(job, old)] };
  // A dependency has been removed, which the broker allows only after this job has succeeded. So the new job waits only
  // for the dependencies that are rerun with it, except in the two cases that are refused here.
  if (job.ops[0]?.skipped === true)
    throw usage('it was skipped because of a dependency that is no longer kept, and would now run unconditionally');
  if (runIf === 'failure')
    throw usage('it runs only after a failure, and a dependency is no longer kept; submit it again');
  return { after: after.filter((id) => together.has(id)), isComplete, notes: [] };
}

function noteOnOld(job: JobEntry, old: readonly string[]): string {
  const ids = old.map((id) => shortId({ id })).join(', ');
  return `note: the rerun of ${shortId(job)} depends on the earlier outcome of ${ids}, which this command does not run again`;
}
