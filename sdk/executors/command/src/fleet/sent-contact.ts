/**
 * Which jobs wait for a gateway that this process has not reached yet. A batch from before a restart does. Without such a
 * batch a new job fails soon, so that a script can fall back on this host.
 */
import { GatewayContact, stateDirOf } from '@reelhost/daemon/internal';
import type { TaskContext } from '@reelhost/sdk';

export class SentContact {
  /** All jobs share it. */
  current: GatewayContact | undefined;
  readonly #startedAt = Date.now();

  /** @param submittedAt answers in Unix milliseconds */
  constructor(
    private readonly gateway: string,
    private readonly submittedAt: (jobId: string) => Promise<number>,
  ) {}

  async for({ jobId, terms }: Pick<TaskContext, 'jobId' | 'terms'>): Promise<GatewayContact> {
    this.current ??= new GatewayContact(stateDirOf(terms), this.gateway, Number.POSITIVE_INFINITY);
    if (this.current.isKnown) return this.current;
    // If the broker cannot say, waiting loses less than failing.
    if ((await this.submittedAt(jobId).catch(() => 0)) < this.#startedAt) this.current.countsFrom = 0;
    return this.current;
  }
}
