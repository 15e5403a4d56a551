/**
 * Remembers the jobs that fail while `wait` waits for others, because `clean` may remove them before its next search.
 *
 * Limit: a job that is both submitted and removed during the wait is missed if the broker restarts just then, if it is
 * not among the ids that a `jobs_ended` message lists, or if it is removed before that message is sent.
 */
import type { EndedJobs } from '@reelhost/protocol/internal';
import type { BrokerClient } from '@reelhost/sdk';
import { awaitHost } from '../client/connect/await-host.js';
import type { Broker } from '../client/connect/connection.js';
import { discreetName } from '../client/jobs/discreet-name.js';
import { findEntries, inBatches, type JobEntry } from '../client/jobs/history.js';
import { entryTest, isLocal, type JobFilter } from '../client/jobs/job-filter.js';
import { taskKeys } from '../client/jobs/task-names.js';
import type { PathOptions } from '../config/paths.js';
import type { JobEnd } from './job-end.js';
import { factsOf } from './run-facts.js';

/** The failed and cancelled jobs that match a filter's `keys`, `queues`, `find` and `since`. */
export class Failures {
  readonly ends = new Map<string, JobEnd>();
  /** Whether a matching job did not succeed, and was removed before it could be read. */
  hasUnread = false;

  constructor(private readonly filter: JobFilter) {}

  async add(client: Broker, { done, failed, cancelled, job_ids }: EndedJobs): Promise<void> {
    const ids = [...new Set(job_ids)].filter((id) => failed + cancelled > 0 || this.ends.has(id));
    const isWanted = entryTest(client, this.filter);
    const jobs = await inBatches(ids, async (id) => {
      const job = (await findEntries(client, id)).find(({ ops }) => ops[0]?.id === id);
      // Forget the job's earlier failure, because a retry may have replaced it.
      if (job !== undefined || failed + cancelled === 0) this.ends.delete(id);
      if (job !== undefined && isWanted(job)) this.#remember(client, job);
      return job;
    });
    const removed = jobs.filter((job) => job === undefined).length;
    const doneNotFound = done - jobs.filter((job) => job?.state === 'done').length;
    // Report a removed failure only if more jobs are missing than the successful ones can account for. A removed job's
    // task, queue, name and age are unknown, so it also counts only if the filter selects by none of them.
    const matchesAll = (this.filter.keys ?? this.filter.queues ?? this.filter.find ?? this.filter.since) === undefined;
    if (matchesAll && removed > Math.max(0, doneNotFound)) this.hasUnread = true;
  }

  #remember(client: Broker, job: JobEntry): void {
    const { id, state, task, createdAt, reason, ops } = job;
    const { keys, since = 0 } = this.filter;
    if (state !== 'failed' && state !== 'cancelled') return;
    if (!isLocal(job) || keys?.includes(task) === false || Date.parse(createdAt) < since) return;
    const type = ops[0]?.errorType ?? (state === 'failed' ? 'program_failed' : state);
    const error = { type, message: reason ?? state, retryable: false };
    this.ends.set(id, { id, state, error, what: discreetName(client, job), facts: factsOf(client, job) });
  }
}

export interface FailureWatch {
  /** Resolves with the failures, once every job that the broker has so far reported as ended has been looked up. */
  read(): Promise<Failures>;
  close(): Promise<void>;
}

/**
 * Subscribes to the broker's notifications of ended jobs, and collects the failures.
 * @throws CommandError if no host runs
 */
export async function watchFailures(filter: JobFilter, since: number, options: PathOptions): Promise<FailureWatch> {
  let subscribe: (() => Promise<void>) | undefined;
  const onEvent = (event: string): unknown => event === 'client.connected' && subscribe?.();
  const client: BrokerClient = await awaitHost(options, 'wait', onEvent);
  // Ignore errors here, because the wait itself reports a failing broker.
  const ignore = (): undefined => undefined;
  const keys = filter.tasks ? await taskKeys(client, filter.tasks, true).catch(() => filter.tasks) : filter.keys;
  const failures = new Failures({ ...filter, keys });
  let reading = Promise.resolve();
  const onEnds = (ended: EndedJobs): void => {
    reading = reading.then(() => failures.add(client, ended)).catch(ignore);
  };
  subscribe = () => client.watchEnds(since, onEnds).catch(ignore);
  await subscribe();
  return {
    read: async () => {
      if (client.isConnected) await reading;
      return failures;
    },
    close: () => client.close(),
  };
}
