/** Reads the name and the times of an ended job for its outcome line, because the job's outcome has neither. */
import { LOCAL_RUN_TASK } from '@reelhost/daemon/encodes/local-run-task';
import type { BrokerClient } from '@reelhost/sdk';
import { type Broker, inspect } from '../client/connect/connection.js';
import { defaultName } from '../client/jobs/discreet-name.js';
import type { JobEntry } from '../client/jobs/history.js';
import { withCommandTitles } from '../client/jobs/queued-command.js';
import { untilEnd } from '../client/progress/job-wait.js';
import { timeOf } from '../core/json-fields.js';

export interface RunFacts {
  /** The job's name. If it has none, its task, its encode's files, or its command without the arguments, which may be secret. */
  readonly name: string | null;
  /** When its last attempt began. Null if it never ran. */
  readonly startedAt: string | null;
  /** When it ended. This and the other two fields may be null if the job was removed or retried at once, or if its host stopped. */
  readonly endedAt: string | null;
}

/** How long a disconnected broker may take to answer. The host may have stopped for good when the job ended. */
const ANSWER_WITHIN_MS = 2_000;

export const NO_FACTS: RunFacts = { name: null, startedAt: null, endedAt: null };

export function factsOf(client: Broker, job: JobEntry): RunFacts {
  const { name = defaultName(client, job), startedAt, endedAt } = job;
  return { name, startedAt: endedAt && startedAt, endedAt };
}

/**
 * Never rejects, so that no result is lost for the sake of these facts.
 * @param before the job's entry from before its end, if the caller has one
 */
export async function readRunFacts(client: BrokerClient, id: string, before?: JobEntry): Promise<RunFacts> {
  let facts = before === undefined ? NO_FACTS : factsOf(client, before);
  const read = inspect(client, 'job', { id }).then(({ data: job }) => {
    const endedAt = timeOf(job.completed_at);
    const { task = '', title } = job;
    const what = (task === LOCAL_RUN_TASK && title) || task;
    facts = {
      name: (job.name && withCommandTitles(client, [job])[0]?.name) ?? defaultName(client, { id, task, what }),
      startedAt: endedAt && timeOf(job.started_at),
      endedAt,
    };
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
