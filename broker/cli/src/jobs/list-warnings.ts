/**
 * Collects the warnings that are printed below a list of jobs, so that a user who did not wait for the jobs still sees
 * them.
 */
import type { BrokerClient } from '@reelhost/sdk';
import type { JobEntry } from '../client/jobs/history.js';
import { isLocal } from '../client/jobs/job-filter.js';
import { readUniqueIds } from '../client/jobs/unique-ids.js';
import { executorWarnings } from '../client/steps/step-warnings.js';
import { plain } from '../terminal/terminal.js';
import { restartAdvice } from '../terminal/wait-reasons.js';

/**
 * Returns the warnings that executors have recorded for successful jobs, and advice about waiting jobs.
 * @param counted the jobs that the summary counts. Those that have succeeded since the oldest listed job was submitted
 *   are checked for warnings too, because a truncated list may show only a batch's waiting jobs.
 */
export async function listWarnings(
  client: Pick<BrokerClient, 'terms' | 'inspect'>,
  listed: readonly JobEntry[],
  counted: readonly JobEntry[],
): Promise<string[]> {
  const since = listed.at(-1)?.createdAt ?? '';
  const meanwhile = counted.filter(({ endedAt }) => (endedAt ?? '') >= since);
  const done = [...listed, ...meanwhile].filter((job) => job.state === 'done' && isLocal(job));
  const warned = done.filter(({ id }) => executorWarnings(client, new Map([[id, id]])).length > 0);
  const formatId = await readUniqueIds(client, warned);
  const waits = listed.flatMap(({ ops, currentSteps = [] }) => [...ops, ...currentSteps]);
  const advice = new Set(waits.flatMap(({ waiting }) => restartAdvice(plain(waiting?.message ?? '')) ?? []));
  return [...executorWarnings(client, new Map(warned.map((job) => [job.id, formatId(job)]))), ...advice];
}
