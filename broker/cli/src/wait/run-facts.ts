/** Reads the name and the times of an ended job for its outcome line, because the job's outcome has neither. */
import type { BrokerClient } from '@reelhost/sdk';
import { inspect } from '../client/connect/connection.js';
import type { JobEntry } from '../client/jobs/history.js';
import { untilEnd } from '../client/progress/job-wait.js';
import { timeOf } from '../core/json-fields.js';

export interface RunFacts {
  /** The job's name, as in `reelhost.job/1`. Null if it has none. */
  readonly name: string | null;
  /** When its last attempt began. Null if it never ran. */
  readonly startedAt: string | null;
  /** When it ended. This and the other two fields may be null if the job was removed or retried at once, or if its host stopped. */
  readonly endedAt: string | null;
}

/** How long a disconnected broker may take to answer. The host may have stopped for good when the job ended. */
const ANSWER_WITHIN_MS = 2_000;

export function factsOf(job: JobEntry | undefined): RunFacts {
  const endedAt = job?.endedAt ?? null;
  return { name: job?.name ?? null, startedAt: endedAt === null ? null : (job?.startedAt ?? null), endedAt };
}

/**
 * Never rejects, so that no result is lost for the sake of these facts.
 * @param before the job's entry from before its end, if the caller has one
 */
export async function readRunFacts(client: BrokerClient, id: string, before?: JobEntry): Promise<RunFacts> {
  let facts = factsOf(before);
  const read = inspect(client, 'job', { id }).then(({ data: job }) => {
    const endedAt = timeOf(job.completed_at);
    facts = { name: job.name ?? null, startedAt: endedAt && timeOf(job.started_at), endedAt };
  });
  const answered = read.then(
    () => true,
    () => true,
  );
  let isAnswered: unknown;
  do isAnswered = await untilEnd(answered, undefined, ANSWER_WITHIN_MS);
  while (isAnswered === undefined && client.isConnected);
  return facts;
}
