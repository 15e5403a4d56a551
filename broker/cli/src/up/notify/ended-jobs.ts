/** Turns the broker's `jobs_ended` into notices. A gateway's job is one session, and so one notice. */
import { readLocalOrder } from '@reelhost/daemon/encodes/local-run';
import { type EndedJobs, LOCAL_RUN_TASK, PREPARE_TASK } from '@reelhost/protocol/internal';
import type { BrokerClient } from '@reelhost/sdk';
import { requireStateDir } from '../../client/connect/connection.js';
import { discreetName } from '../../client/jobs/discreet-name.js';
import { findEntries, inBatches, type JobEntry, readSession } from '../../client/jobs/history.js';
import type { EndNotice, Ends } from '../../core/notices.js';

/**
 * Looks up the ended jobs, and returns their notices. Jobs that cannot be looked up are only counted. Never rejects.
 */
export async function readNotices(
  client: BrokerClient,
  { done, failed, cancelled, skipped, job_ids, session_ids }: EndedJobs,
): Promise<Ends> {
  const unlisted = { done: done - (skipped ?? 0), failed, cancelled };
  const notices: EndNotice[] = [];
  const none = (): JobEntry[] => [];
  const [jobs, sessions] = await Promise.all([
    inBatches(job_ids, (id) => findEntries(client, id).catch(none)),
    inBatches(session_ids, (id) => readSession(client, id).then((entry) => [entry], none)),
  ]);
  const isCounted = new Set(jobs.flat());
  for (const job of [...isCounted, ...sessions.flat()]) {
    const { id, state, endedAt, ops } = job;
    // Skip a job that has been retried meanwhile, and a session without work.
    if (state === 'waiting' || state === 'running' || ops.length === 0) continue;
    // Take each job that was looked up out of the `unlisted` counts. Skipped jobs were already subtracted above.
    const isSubtracted = ops[0]?.skipped === true;
    if (isCounted.has(job) && !isSubtracted) unlisted[state] = Math.max(0, unlisted[state] - 1);
    if (!isAnnounced(client, job)) continue;
    const what = discreetName(client, job);
    notices.push({ id, state, what, key: `${id}@${endedAt}`, endedAt: Date.parse(endedAt ?? '') });
  }
  return { notices, unlisted };
}

function isAnnounced(client: BrokerClient, { id, task, state, ops }: JobEntry): boolean {
  if (ops[0]?.skipped === true) return false;
  if (task === LOCAL_RUN_TASK) return readLocalOrder(requireStateDir(client), id)?.preset?.dryRun !== true;
  // Do not announce a successful image pull, because it is only the first stage of a Bencher job.
  return task !== PREPARE_TASK || state !== 'done';
}
