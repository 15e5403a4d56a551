/**
 * Follows jobs to their outcomes over any number of reconnects. It renews the watches after each reconnect, and polls a
 * broker that pushes no outcomes.
 */
import { type Envelope, isJobId, MAX_WATCHED_JOBS, type Push } from '@reelhost/protocol';
import type { ClientConnection } from './client-connection.js';
import { completed, outcomeError } from './client-views.js';
import { BrokerError } from './errors.js';
import type { EventListener } from './executor.js';
import { WatchedJob } from './job-handle.js';
import { pollOutcome } from './outcome-poll.js';

const MALFORMED = 'no job has this id; a whole job id is 32 lower-case hex digits';

/** The watched jobs of one client. */
export class JobWatches {
  readonly #jobs = new Map<string, WatchedJob>();
  readonly #connection: ClientConnection;
  readonly #event: EventListener;

  constructor(connection: ClientConnection, event: EventListener) {
    this.#connection = connection;
    this.#event = event;
  }

  /** Whether the program waits for an outcome or for progress. */
  get isAwaited(): boolean {
    return [...this.#jobs.values()].some((job) => job.isAwaited || job.progress.watched);
  }

  /** Whether a job is watched. */
  has(jobId: string): boolean {
    return this.#jobs.has(jobId);
  }

  /** The watched job of an id. Makes one if necessary. */
  watched(jobId: string): WatchedJob {
    const known = this.#jobs.get(jobId);
    if (known !== undefined) return known;
    const job = new WatchedJob(jobId);
    this.#jobs.set(jobId, job);
    return job;
  }

  /** Ends the watch of a job, and rejects its outcome with `error`. */
  fail(jobId: string, error: unknown): void {
    const job = this.#jobs.get(jobId);
    this.#jobs.delete(jobId);
    job?.fail(error);
  }

  /** Ends all watches. */
  failAll(error: unknown): void {
    for (const jobId of [...this.#jobs.keys()]) this.fail(jobId, error);
  }

  /** Passes an outcome or progress that the broker has pushed to the job's handles. An outcome ends the watch. */
  pushed(push: Extract<Push, { type: 'job_settled' | 'job_progress' }>): void {
    const job = this.#jobs.get(push.job_id);
    if (push.type === 'job_progress') {
      job?.progress.push(push.progress);
      return;
    }
    this.#jobs.delete(push.job_id);
    if (push.state === 'completed') job?.settle(completed(push.result.text));
    else job?.settle({ state: push.state, error: outcomeError(push.error) });
  }

  /** Renews the watches of all jobs, except those with an unanswered `enqueue`, which sets its own watch. */
  renewAll(): void {
    this.renew([...this.#jobs.values()].filter((job) => job.enqueuing === 0).map((job) => job.jobId));
  }

  /** Watches these jobs, or polls for their outcomes if the broker lacks the extension. */
  renew(jobIds: readonly string[]): void {
    if (!this.#connection.terms.extension) {
      for (const jobId of jobIds) this.poll(jobId);
      return;
    }
    // The broker refuses a whole `watch` for one malformed id, which would leave the other jobs without an outcome.
    for (const jobId of jobIds) if (!isJobId(jobId)) this.fail(jobId, new BrokerError('not_found', MALFORMED));
    const valid = jobIds.filter(isJobId);
    for (let at = 0; at < valid.length; at += MAX_WATCHED_JOBS) {
      const job_ids = valid.slice(at, at + MAX_WATCHED_JOBS);
      void this.#connection.request('watch', { job_ids }, { repeatable: false }).then(
        (reply) => this.#answered(reply),
        (error: unknown) => this.#unanswered(job_ids, error),
      );
    }
  }

  /**
   * Starts to poll for a job's outcome if the broker does not push outcomes, unless the job is already being polled.
   */
  poll(jobId: string): void {
    const job = this.#jobs.get(jobId);
    if (job === undefined || job.polled || this.#connection.terms.extension) return;
    job.polled = true;
    void pollOutcome(this.#connection, jobId, () => !this.#jobs.has(jobId)).then(
      (outcome) => {
        if (outcome === undefined) return;
        this.#jobs.delete(jobId);
        job.settle(outcome);
      },
      (error: unknown) => this.fail(jobId, error),
    );
  }

  #answered(reply: Envelope): void {
    const unknown = reply.value('unknown');
    for (const jobId of Array.isArray(unknown) ? unknown : []) {
      // Do not fail a job that has an unanswered `enqueue`, because that request will make it known to the broker.
      if (this.#jobs.get(String(jobId))?.enqueuing === 0) {
        this.fail(String(jobId), new BrokerError('not_found', 'the broker does not know this job'));
      }
    }
  }

  #unanswered(jobIds: readonly string[], error: unknown): void {
    this.#event('watch.failed', { reason: String(error) });
    // Only a timeout is retried here, because a reconnect renews all watches anyway.
    if (error instanceof BrokerError && error.code === 'request_timeout' && this.#connection.isUp) {
      this.renew(jobIds.filter((jobId) => this.#jobs.has(jobId)));
    }
  }
}
