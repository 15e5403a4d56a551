/** Names a job that has failed during a wait. */
import type { BrokerClient, JobOutcome } from '@reelhost/sdk';
import { discreetName } from '../client/jobs/discreet-name.js';
import { findEntries, type JobEntry } from '../client/jobs/history.js';
import { untilEnd } from '../client/progress/job-wait.js';

/**
 * How long to wait for the broker's reply. The limit is short, because the host may have stopped when the job failed,
 * and a name is not worth a long wait.
 */
const ANSWER_WITHIN_MS = 2_000;

/**
 * Returns a failed job's name, including the step that failed. If the job was unfinished when `wait` selected it, it is
 * read again from the broker to find that step. Never rejects.
 */
export async function failedJobName(
  client: BrokerClient,
  selected: JobEntry | undefined,
  outcome: JobOutcome,
): Promise<string | undefined> {
  if (selected === undefined) return undefined;
  let job = selected;
  const read = async (): Promise<void> => {
    job = (await findEntries(client, selected.id)).find(({ id }) => id === selected.id) ?? selected;
  };
  // Do not read a job whose dependency failed. It has not run, and one request per job of a batch would slow the
  // broker.
  const isDependent = outcome.state !== 'completed' && outcome.error.type === 'dependency_failed';
  if (selected.endedAt === null && !isDependent)
    await untilEnd(read(), undefined, ANSWER_WITHIN_MS).catch(() => undefined);
  return discreetName(client, job);
}
