/** Runs jobs outside sessions at the broker, and reports their progress and outcome. Every effect is idempotent. */
import { setTimeout as wait } from 'node:timers/promises';
import { type BrokerClient, type JobHandle, RawJson } from '@reelhost/sdk';
import type { OpOutcome, Progress, TaskRequest, WorkEvent } from '../core/work.js';
import { codeOf, outcomeOf, TRANSIENT_CODES } from './broker-replies.js';

const RETRY_MS = 1_000;
/** The longest wait for an executor to stop a cancelled job, before the job's outcome is reported anyway. */
const STOP_WAIT_MS = 10_000;

export class TaskFollower {
  /** Maps a job's id to a token for its newest `follow` call. Older calls for that job do not report the outcome. */
  readonly #followed = new Map<string, symbol>();
  readonly #stopping = new Map<string, Promise<unknown>>();

  constructor(
    private readonly queue: string,
    private readonly emit: (event: WorkEvent) => void,
  ) {}

  /** Enqueues the job, or attaches to it if `request` is null, and reports its outcome. The promise never rejects. */
  async follow(client: BrokerClient, id: string, request: TaskRequest | null): Promise<void> {
    const token = Symbol(id);
    this.#followed.set(id, token);
    const isNewest = (): boolean => this.#followed.get(id) === token;
    let outcome: OpOutcome;
    try {
      const handle = await this.#handleOf(client, id, request);
      const progress = this.#reportProgress(client, handle);
      outcome = outcomeOf(await handle.outcome);
      await progress;
    } catch (error) {
      const code = codeOf(error);
      if (TRANSIENT_CODES.has(code)) {
        await wait(RETRY_MS, undefined, { ref: false });
        // Retry only while connected, because the core sends `followTask` again after a reconnect.
        if (isNewest() && client.isConnected) void this.follow(client, id, request);
        return;
      }
      outcome = { ok: false, code, message: `the runner's broker refused the job (${code})`, retryable: false };
    }
    await this.#stopping.get(id);
    if (!isNewest()) return;
    this.#followed.delete(id);
    this.emit({ kind: 'taskSettled', id, outcome });
  }

  /** Cancels the job and reports its outcome. A job that had already ended keeps its own outcome. */
  cancel(client: BrokerClient, id: string): void {
    const forget = (): boolean => this.#stopping.delete(id);
    this.#stopping.set(id, client.cancel(id, { waitMs: STOP_WAIT_MS }).then(forget, forget));
    void this.follow(client, id, null);
  }

  async #handleOf(client: BrokerClient, id: string, request: TaskRequest | null): Promise<JobHandle> {
    if (request === null) return client.attach(id);
    const { argsText, secrets, ...rest } = request;
    const hidden = Object.keys(secrets).length === 0 ? undefined : secrets;
    return client.enqueue({ ...rest, id, args: new RawJson(argsText), secrets: hidden, queue: this.queue });
  }

  async #reportProgress(client: BrokerClient, handle: JobHandle): Promise<void> {
    const { jobId: id, job } = handle;
    try {
      if (job === undefined || job.state === 'executing') {
        // Fetch the latest progress, because the broker does not push any that was reported before this connection.
        const { progress } = (await client.inspect('job', { id })).data as { progress?: Progress | null };
        if (progress != null) this.emit({ kind: 'taskProgressed', id, progress });
      }
      for await (const progress of handle.progress()) this.emit({ kind: 'taskProgressed', id, progress });
    } catch {
      // Ignore the error, because the job's outcome reports any failure.
    }
  }
}
