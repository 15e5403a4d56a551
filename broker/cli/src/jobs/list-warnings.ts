/** The warnings below a list of jobs, for somebody who has not waited for a batch. */
import type { BrokerClient } from '@reelhost/sdk';
import type { JobEntry } from '../client/history.js';
import { isLocal } from '../client/job-filter.js';
import { shortId } from '../client/job-ids.js';
import { executorWarnings } from '../client/step-warnings.js';
import { plain } from '../terminal/terminal.js';
import { restartAdvice } from '../terminal/wait-reasons.js';

/** @param counted a list that is cut may show only the waiting end of a batch, so those done meanwhile are included */
export function listWarnings(
  client: Pick<BrokerClient, 'terms'>,
  listed: readonly JobEntry[],
  counted: readonly JobEntry[],
): string[] {
  const since = listed.at(-1)?.createdAt ?? '';
  const meanwhile = counted.filter(({ endedAt }) => (endedAt ?? '') >= since);
  const done = [...listed, ...meanwhile].filter((job) => job.state === 'done' && isLocal(job));
  const waits = listed.flatMap(({ ops, currentSteps = [] }) => [...ops, ...currentSteps]);
  const advice = new Set(waits.flatMap(({ waiting }) => restartAdvice(plain(waiting?.message ?? '')) ?? []));
  return [...executorWarnings(client, new Map(done.map((job) => [job.id, shortId(job)]))), ...advice];
}
