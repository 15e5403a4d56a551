/**
 * Tracks the gateway jobs whose end the work has not seen, so that it misses no cancel by the gateway's operator. Before
 * the work orders another job, it reads the jobs that it has left behind, and ends those that still exist.
 *
 * With a file, the list outlives the process. An order is on the disk before the gateway gets it, so a crash at no
 * moment hides a job. A failure to use the file never fails the work.
 */
import { readFileSync, rmSync } from 'node:fs';
import { access, rm } from 'node:fs/promises';
import { dirname } from 'node:path';
import { writeWholeAsync } from '@reelhost/daemon/fs/whole-file';
import type { GatewayApi, Json, RetryOptions } from './gateway-api.js';
import {
  cancelJob,
  createJob,
  type Failure,
  failJob,
  isCancelledByCaller,
  isOver,
  type JobOrder,
  operatorCancel,
} from './job.js';

/** What identifies a job before the gateway has given it an id. */
type OrderKey = { readonly executionId: string; readonly stepId: string; readonly purpose: string };

/** The file's content. */
export interface StoredOpenJobs {
  /** Changes when the local job's owner retries it, which overrides an earlier cancel. */
  readonly round?: number | undefined;
  /** `isEnding`: the work has asked the gateway to end this job. */
  readonly jobs: readonly { readonly id: string; readonly isEnding: boolean }[];
  /** The orders that have got no reply. The gateway may have created their jobs. */
  readonly orders?: readonly OrderKey[];
}

export class OpenJobs {
  readonly #isEnding = new Map<string, boolean>();
  /** The jobs that no session uses any more. */
  readonly #left = new Set<string>();
  readonly #orders = new Map<string, OrderKey>();
  /** The orders for whose reply no session waits any more. */
  readonly #leftOrders = new Map<string, OrderKey>();
  #saved: Promise<void> = Promise.resolve();
  #savedText: string | undefined;

  /** @param checkFolder throws if the file's missing folder must not be created */
  constructor(
    private readonly file?: string,
    private readonly round?: number,
    private readonly checkFolder?: () => Promise<void>,
  ) {
    if (file === undefined) return;
    try {
      const stored = JSON.parse(readFileSync(file, 'utf8')) as StoredOpenJobs;
      if (stored.round !== round) return;
      for (const { id, isEnding } of stored.jobs) {
        this.#isEnding.set(id, isEnding);
        this.#left.add(id);
      }
      for (const order of stored.orders ?? []) {
        this.#orders.set(keyOf(order), order);
        this.#leftOrders.set(keyOf(order), order);
      }
    } catch {
      // No earlier process has left a job.
    }
  }

  get hasLeftovers(): boolean {
    return this.#left.size + this.#leftOrders.size > 0;
  }

  /** Creates a job as {@link createJob} does, and tracks it unless it has ended. */
  async create(
    api: GatewayApi,
    order: JobOrder,
    purpose: string,
    retryOptions: RetryOptions,
  ): ReturnType<typeof createJob> {
    const noted = { executionId: order.executionId, stepId: order.stepId, purpose };
    const key = keyOf(noted);
    this.#leftOrders.delete(key);
    this.#orders.set(key, noted);
    await this.#save();
    const job = await createJob(api, order, purpose, retryOptions).catch((error: unknown) => {
      this.#leftOrders.set(key, noted);
      throw error;
    });
    this.#orders.delete(key);
    if (job.ended === undefined) this.#isEnding.set(job.id, false);
    // Store the id too, because a gateway that implements only ReelBolt's specification cannot search for the order.
    void this.#save();
    return job;
  }

  /** Forgets a job, unless the work has asked for its end and must still learn how it has ended. */
  release(id: string): void {
    if (this.#isEnding.get(id) === false) this.#forget(id);
  }

  /** Cancels a job, or ends it as failed. Never throws. */
  async end(
    api: GatewayApi,
    id: string,
    retryOptions: RetryOptions,
    how: Failure | 'sender' | 'timeout',
  ): Promise<void> {
    this.#left.delete(id);
    this.#isEnding.set(id, true);
    await this.#save();
    const job = await (typeof how === 'string'
      ? cancelJob(api, id, retryOptions, how)
      : failJob(api, id, how, retryOptions));
    if (job === undefined || this.#isOperators(id, job)) this.#left.add(id);
    else this.#forget(id);
  }

  /** Ends the jobs that were left behind. @throws Cancelled if the operator has cancelled one, GatewayAway, Refused */
  async settle(api: GatewayApi, retryOptions: RetryOptions): Promise<void> {
    for (const [key, order] of [...this.#leftOrders]) {
      const id = await findJob(api, order, retryOptions);
      // Another session of the work may have settled this order meanwhile.
      if (!this.#leftOrders.delete(key)) continue;
      this.#orders.delete(key);
      if (id === undefined) continue;
      this.#isEnding.set(id, false);
      this.#left.add(id);
    }
    let isCancelled = false;
    for (const id of [...this.#left]) {
      const { status, body } = await api.call('GET', `/jobs/${id}`, undefined, retryOptions);
      if (this.#isOperators(id, body)) isCancelled = true;
      else if (status !== 200 || isOver(body)) this.#forget(id);
      else await this.end(api, id, retryOptions, 'sender');
    }
    if (isCancelled) throw operatorCancel();
  }

  /** Without a request of ours, every cancel is the operator's. After one, only the gateway's record can tell. */
  #isOperators(id: string, job: Json): boolean {
    if (this.#isEnding.get(id) === false) return isCancelledByCaller(job);
    return (job['cancel'] as Json | null | undefined)?.['by'] === 'operator';
  }

  #forget(id: string): void {
    this.#left.delete(id);
    this.#isEnding.delete(id);
    // An ended job on the list does no harm, so only an empty list is worth a change on the disk.
    if (this.#isEnding.size + this.#orders.size === 0) void this.#save();
  }

  /** Writes the list after the earlier writes. A slow disk must not block the process, which has other jobs. */
  #save(): Promise<void> {
    const { file, round } = this;
    if (file === undefined) return this.#saved;
    this.#saved = this.#saved.then(async () => {
      const jobs = [...this.#isEnding].map(([id, isEnding]) => ({ id, isEnding }));
      const orders = [...this.#orders.values()];
      const text = JSON.stringify({ round, jobs, orders } satisfies StoredOpenJobs);
      if (text === this.#savedText) return;
      this.#savedText = text;
      try {
        if (jobs.length + orders.length === 0) return rmSync(file, { force: true });
        // An encode's list lies in its output folder, which must not be created in place of an unmounted disk.
        await access(dirname(file)).catch(() => this.checkFolder?.());
        await writeWholeAsync(file, text);
      } catch {
        // Remove the outdated list, or the next process could take a cancel of ours for the operator's.
        this.#savedText = undefined;
        await rm(file, { force: true }).catch(() => undefined);
      }
    });
    return this.#saved;
  }
}

const keyOf = ({ executionId, stepId, purpose }: Json): string => JSON.stringify([executionId, stepId, purpose]);

/** Returns the id of the job that the gateway has created for an order. It is the newest job of its execution. */
async function findJob(api: GatewayApi, order: OrderKey, retryOptions: RetryOptions): Promise<string | undefined> {
  const get = async (path: string): Promise<Json> => (await api.call('GET', path, undefined, retryOptions)).body;
  const { jobs = [] } = await get(`/jobs?${new URLSearchParams({ executionId: order.executionId, limit: '1' })}`);
  const [newest] = jobs as Json[];
  if (newest === undefined) return undefined;
  const job = await get(`/jobs/${newest['id']}`);
  // If the gateway has refused the order or never got it, the newest job belongs to other work.
  return keyOf(job) === keyOf(order) ? String(job['id']) : undefined;
}
