/** `reelhost retry`: runs failed jobs again under their ids. The broker revives the jobs that failed with them. */
import { LOCAL_RUN_TASK, readLocalOrder, renewLocalOrder } from '@reelhost/daemon/local-run';
import { type BrokerClient, BrokerError } from '@reelhost/sdk';
import { withBroker } from '../client/broker-access.js';
import { inBatches, type JobEntry, readHistory } from '../client/history.js';
import { findJobs, isSingleJob, shortId } from '../client/job-ids.js';
import type { PathOptions } from '../config/paths.js';
import { CommandError, ExitCode } from '../exit-codes.js';
import { kindOf, tell } from '../run/outcome.js';
import { stateDirOf } from '../run/submit.js';
import { count } from '../terminal/amounts.js';
import { print, printJson, remark } from '../terminal/terminal.js';
import { follow, interruptSignal } from './follow.js';
import { withTaskHost } from './task-host.js';

/** The options of `retry`. */
export interface RetryOptions extends PathOptions {
  readonly failed?: boolean;
  readonly since?: Date;
  readonly task?: string;
  readonly wait?: boolean;
  readonly json?: boolean;
}

/** @returns 0, or with `--wait` what `wait` returns @throws CommandError usage if a named job cannot be retried */
export async function retry(ids: readonly string[], options: RetryOptions): Promise<number> {
  const { failed = false, wait = false, json = false } = options;
  if (failed === ids.length > 0) throw new CommandError(ExitCode.usage, 'give either ids of jobs or --failed');
  if (!failed && (options.since ?? options.task) !== undefined)
    throw new CommandError(ExitCode.usage, '--since and --task need --failed');
  const jobs = await withBroker(options, (client) => (failed ? failedJobs(client, options) : findJobs(client, ids)));
  if (jobs.length === 0) {
    remark('no failed job to retry');
    return ExitCode.done;
  }
  return withTaskHost(options, async (client) => {
    const { retried, refusals } = await retryAll(client, jobs);
    for (const [id, revived] of retried) {
      const more = revived.length === 0 ? '' : `, with ${count(revived.length, 'job')} after it`;
      if (json && !wait) printJson({ schema: 'reelhost.retry/1', id, revived }, true);
      else (wait ? remark : print)(`${shortId({ id })} is queued again${more}`);
    }
    const refused = [...refusals].map(([id, why]) => `${shortId({ id })} cannot be retried: ${why}`).join('\n');
    if (refused !== '' && !failed) throw new CommandError(ExitCode.usage, refused);
    if (refused !== '') remark(refused);
    if (!wait) return ExitCode.done;
    const followed = jobs.filter(({ id }) => !refusals.has(id)).map(({ id }) => ({ handle: client.attach(id) }));
    const asRecords = json || failed || jobs.length > 1;
    const order = asRecords ? null : readLocalOrder(stateDirOf(client), jobs[0]?.id ?? '');
    const code = await follow(client, followed, {
      asRecords,
      tell: order
        ? (id, outcome) => tell(id, outcome, { kind: kindOf(order), isLogShown: false, summary: 'stdout' })
        : undefined,
      interrupt: interruptSignal(),
    });
    return code || (refused === '' ? ExitCode.done : ExitCode.unexpected);
  });
}

/** Oldest first. */
async function failedJobs(client: BrokerClient, { since, task }: RetryOptions): Promise<JobEntry[]> {
  const { jobs } = await readHistory(client, {
    limit: Number.POSITIVE_INFINITY,
    since: since?.getTime(),
    failed: true,
  });
  return jobs.filter((job) => isLocal(job) && (task === undefined || job.what === task)).reverse();
}

function isLocal(job: JobEntry): boolean {
  return job.from === 'local' && isSingleJob(job);
}

/** @returns the dependents that came back with each retried job, and why others were refused */
async function retryAll(
  client: BrokerClient,
  jobs: readonly JobEntry[],
): Promise<{ retried: Map<string, readonly string[]>; refusals: Map<string, string> }> {
  const retried = new Map<string, readonly string[]>();
  const refusals = new Map<string, string>();
  const revived = new Set<string>();
  // A dependency is older than its dependents, and the broker takes requests in order.
  const oldestFirst = jobs.toSorted((a, b) => Date.parse(a.createdAt) - Date.parse(b.createdAt));
  await inBatches(oldestFirst, async (job) => {
    if (revived.has(job.id)) return;
    try {
      const why = isLocal(job) ? await renewOrder(client, job) : 'only the server or program that sent it can do that';
      if (why !== undefined) return void refusals.set(job.id, why);
      const reply = await client.retry(job.id);
      retried.set(job.id, reply.revived);
      for (const id of reply.revived) revived.add(id);
    } catch (error) {
      if (!(error instanceof BrokerError && ['retry_rejected', 'not_found'].includes(error.code))) throw error;
      refusals.set(job.id, error.message);
    }
  });
  for (const id of revived) refusals.delete(id);
  return { retried, refusals };
}

/** A job of `run` needs its order, which expires by age. @returns why the job cannot run again */
async function renewOrder(client: BrokerClient, { id }: JobEntry): Promise<string | undefined> {
  if ((await client.status(id)).task !== LOCAL_RUN_TASK) return undefined;
  const order = readLocalOrder(stateDirOf(client), id);
  if (order === null) return 'its ffmpeg command is no longer kept; run it again';
  if (order.pipes !== undefined) return 'it used standard input or output; run the command again';
  renewLocalOrder(stateDirOf(client), id);
  return undefined;
}
