/** Names a job that has failed during a wait. */
import type { BrokerClient, JobOutcome } from '@reelhost/sdk';
import { discreetName } from '../client/jobs/discreet-name.js';
import { findEntries, type JobEntry } from '../client/jobs/history.js';
import { untilEnd } from '../client/progress/job-wait.js';

/** The host may have stopped with this failure, and a name must not keep the command waiting for the next one. */
const ANSWER_WITHIN_MS = 2_000;

/** Never rejects. It reads the job again, because only the ended job tells which of its steps has failed. */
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
  // Such jobs have not run, and a whole batch of them fails at once. A question for each would hold the broker up.
  const isDependent = outcome.state !== 'completed' && outcome.error.type === 'dependency_failed';
  if (selected.endedAt === null && !isDependent)
    await untilEnd(read(), undefined, ANSWER_WITHIN_MS).catch(() => undefined);
  return discreetName(client, job);
}
