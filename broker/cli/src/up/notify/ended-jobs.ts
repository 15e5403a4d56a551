/** Turns the broker's `jobs_ended` into notices. A gateway's job is one session, and so one notice. */
import { isCommandTask } from '@reelhost/daemon/internal';
import { readLocalOrder } from '@reelhost/daemon/local-run';
import { type EndedJobs, LOCAL_RUN_TASK, PREPARE_TASK } from '@reelhost/protocol/internal';
import { type BrokerClient, redactLine } from '@reelhost/sdk';
import { requireStateDir } from '../../client/connect/connection.js';
import { findEntries, inBatches, type JobEntry, readSession } from '../../client/jobs/history.js';
import { jobName } from '../../client/jobs/job-names.js';
import { queuedCommand } from '../../client/jobs/queued-command.js';
import { commandName, type EndCounts, encodeName, type Notice } from '../../core/notices.js';

const MAX_TITLE_CHARS = 70;

/** Never rejects. Jobs that cannot be looked up are only counted. */
export async function readNotices(
  client: BrokerClient,
  { done, failed, cancelled, skipped, job_ids, session_ids }: EndedJobs,
): Promise<{ readonly notices: Notice[]; readonly unlisted: EndCounts }> {
  const unlisted = { done: done - (skipped ?? 0), failed, cancelled };
  const notices: Notice[] = [];
  const none = (): JobEntry[] => [];
  const [jobs, sessions] = await Promise.all([
    inBatches(job_ids, (id) => findEntries(client, id).catch(none)),
    inBatches(session_ids, (id) => readSession(client, id).then((entry) => [entry], none)),
  ]);
  const isCounted = new Set(jobs.flat());
  for (const job of [...isCounted, ...sessions.flat()]) {
    const { id, state, endedAt, ops } = job;
    // It has been retried meanwhile, or it is a session without work.
    if (state === 'waiting' || state === 'running' || ops.length === 0) continue;
    // Only a broker of 0.4.0 leaves skipped jobs in the count.
    const isSubtracted = skipped !== undefined && ops[0]?.skipped === true;
    if (isCounted.has(job) && !isSubtracted) unlisted[state] = Math.max(0, unlisted[state] - 1);
    if (isAnnounced(client, job)) notices.push({ id, state, what: nameOf(client, job), key: `${id}@${endedAt}` });
  }
  return { notices, unlisted };
}

function isAnnounced(client: BrokerClient, { id, task, state, ops }: JobEntry): boolean {
  if (ops[0]?.skipped === true) return false;
  if (task === LOCAL_RUN_TASK) return readLocalOrder(requireStateDir(client), id)?.preset?.dryRun !== true;
  // The pull of an image is only the first step of a Bencher job.
  return task !== PREPARE_TASK || state !== 'done';
}

function nameOf(client: BrokerClient, job: JobEntry): string {
  if (job.failedStep === undefined) return titleOf(client, job);
  // A notice is cut at its end, and a long name must not take the step's place.
  const title = [...titleOf(client, job)].slice(0, MAX_TITLE_CHARS).join('');
  return `${title}, step ${redactLine(job.failedStep.stepPath.join('/'))}`;
}

function titleOf(client: BrokerClient, job: JobEntry): string {
  const { id, task, what } = job;
  if (job.from === 'local' && job.name !== undefined) return redactLine(job.name);
  if (task === LOCAL_RUN_TASK) return encodeName(what);
  if (job.failedRun) return `${redactLine(jobName(job))}, ${job.reason}`;
  if (!isCommandTask(task)) return `${redactLine(jobName(job))}${job.handedBack ? ', handed back' : ''}`;
  return commandName(queuedCommand(requireStateDir(client), task, id)?.argv ?? ['command']);
}
