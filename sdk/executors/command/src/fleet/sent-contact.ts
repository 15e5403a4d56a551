/**
 * Which jobs wait for a gateway that this process has not reached yet. A batch from before a restart does. Without such a
 * batch a new job fails soon, so that a script can fall back on this host.
 */
import { GatewayContact, stateDirOf } from '@reelhost/daemon/internal';
import type { TaskContext } from '@reelhost/sdk';

export class SentContact {
  /** All jobs share it. */
  current: GatewayContact | undefined;

  /** Both functions answer in Unix milliseconds */
  constructor(
    private readonly gateway: string,
    private readonly submittedAt: (jobId: string) => Promise<number>,
    private readonly hostStartedAt: () => Promise<number>,
  ) {}

  async for({ jobId, terms }: Pick<TaskContext, 'jobId' | 'terms'>): Promise<GatewayContact> {
    this.current ??= new GatewayContact(stateDirOf(terms), this.gateway, Number.POSITIVE_INFINITY);
    if (this.current.isKnown) return this.current;
    // If the broker cannot say, waiting loses less than failing.
    const submittedAt = await this.submittedAt(jobId).catch(() => 0);
    // The start of this process would not do, because a job that ends its standby is always older.
    const startedAt = await this.hostStartedAt().catch(() => 0);
    this.current.countsFrom = Math.min(this.current.countsFrom, submittedAt < startedAt ? 0 : startedAt);
    return this.current;
  }
}
