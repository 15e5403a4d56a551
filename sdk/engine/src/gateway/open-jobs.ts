/**
 * Tracks the gateway jobs whose end the work has not seen, so that it misses no cancel by the gateway's operator. Before
 * the work orders another job, it reads the jobs that it has left behind, and ends those that still exist.
 *
 * With a file, the list outlives the process. The file is flushed, and a failure to use it never fails the work.
 */
import { readFileSync, rmSync } from 'node:fs';
import { dirname } from 'node:path';
import { makePrivateFolder } from '@reelhost/daemon/fs/private-folder';
import { writeWhole } from '@reelhost/daemon/fs/whole-file';
import type { GatewayApi, Json, RetryOptions } from './gateway-api.js';
import { cancelJob, type Failure, failJob, isCancelledByCaller, isOver, operatorCancel } from './job.js';

/** The file's content. */
export interface StoredOpenJobs {
  /** Changes when the local job's owner retries it, which overrides an earlier cancel. */
  readonly round?: number | undefined;
  /** `isEnding`: the work has asked the gateway to end this job. */
  readonly jobs: readonly { readonly id: string; readonly isEnding: boolean }[];
}

export class OpenJobs {
  readonly #isEnding = new Map<string, boolean>();
  /** The jobs that no session uses any more. */
  readonly #left = new Set<string>();

  constructor(
    private readonly file?: string,
    private readonly round?: number,
  ) {
    if (file === undefined) return;
    try {
      const stored = JSON.parse(readFileSync(file, 'utf8')) as StoredOpenJobs;
      if (stored.round !== round) return;
      for (const { id, isEnding } of stored.jobs) {
        this.#isEnding.set(id, isEnding);
        this.#left.add(id);
      }
    } catch {
      // No earlier process has left a job.
    }
  }

  get hasLeftovers(): boolean {
    return this.#left.size > 0;
  }

  add(id: string): void {
    this.#set(id, false);
  }

  /** Forgets a job, unless the work has asked for its end and must still learn how it has ended. */
  release(id: string): void {
    if (this.#isEnding.get(id) === false) this.#set(id, undefined);
  }

  /** Cancels a job, or ends it as failed. Never throws. */
  async end(
    api: GatewayApi,
    id: string,
    retryOptions: RetryOptions,
    how: Failure | 'sender' | 'timeout',
  ): Promise<void> {
    this.#set(id, true);
    const job = await (typeof how === 'string'
      ? cancelJob(api, id, retryOptions, how)
      : failJob(api, id, how, retryOptions));
    if (job === undefined || this.#isOperators(id, job)) this.#left.add(id);
    else this.#set(id, undefined);
  }

  /** Ends the jobs that were left behind. @throws Cancelled if the operator has cancelled one, GatewayAway, Refused */
  async settle(api: GatewayApi, retryOptions: RetryOptions): Promise<void> {
    let isCancelled = false;
    for (const id of [...this.#left]) {
      const { status, body } = await api.call('GET', `/jobs/${id}`, undefined, retryOptions);
      if (this.#isOperators(id, body)) isCancelled = true;
      else if (status !== 200 || isOver(body)) this.#set(id, undefined);
      else await this.end(api, id, retryOptions, 'sender');
    }
    if (isCancelled) throw operatorCancel();
  }

  /** Without a request of ours, every cancel is the operator's. After one, only the gateway's record can tell. */
  #isOperators(id: string, job: Json): boolean {
    if (this.#isEnding.get(id) === false) return isCancelledByCaller(job);
    return (job['cancel'] as Json | null | undefined)?.['by'] === 'operator';
  }

  #set(id: string, isEnding: boolean | undefined): void {
    this.#left.delete(id);
    if (isEnding === undefined) this.#isEnding.delete(id);
    else this.#isEnding.set(id, isEnding);
    if (this.file === undefined) return;
    const jobs = [...this.#isEnding].map(([id, isEnding]) => ({ id, isEnding }));
    try {
      if (jobs.length === 0) return rmSync(this.file, { force: true });
      makePrivateFolder(dirname(this.file));
      writeWhole(this.file, JSON.stringify({ round: this.round, jobs } satisfies StoredOpenJobs));
    } catch {
      // Remove the outdated list, or the next process could take a cancel of ours for the operator's.
      try {
        rmSync(this.file, { force: true });
      } catch {
        // The disk has failed.
      }
    }
  }
}
