/** Names a job that has failed during a wait. */
import type { BrokerClient, JobOutcome } from '@reelhost/sdk';
import { discreetName } from '../client/jobs/discreet-name.js';
import { findEntries, type JobEntry } from '../client/jobs/history.js';
import { untilEnd } from '../client/progress/job-wait.js';

/** The lookup is brief, because the host may have stopped with this failure, and a name is not worth waiting for. */
const ANSWER_WITHIN_MS = 2_000;

/** Reads the job again to name it, because only the ended job shows which step has failed. Never rejects. */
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
