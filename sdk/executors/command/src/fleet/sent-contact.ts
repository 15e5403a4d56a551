/**
 * Decides whether jobs wait for a gateway that this process has not reached yet. They wait if it has answered since the
 * host started. An older answer counts too, once a job from before that start has arrived. Otherwise a job fails soon,
 * so that a script can fall back on this host.
 */
import { GatewayContact, stateDirOf } from '@reelhost/daemon/internal';
import type { TaskContext } from '@reelhost/sdk';

export class SentContact {
  /** The contact with the gateway, which all jobs share. */
  current: GatewayContact | undefined;

  /** `submittedAt` and `hostStartedAt` return Unix milliseconds. */
  constructor(
    private readonly gateway: string,
    private readonly submittedAt: (jobId: string) => Promise<number>,
    private readonly hostStartedAt: () => Promise<number>,
  ) {}

  async for({ jobId, terms }: Pick<TaskContext, 'jobId' | 'terms'>): Promise<GatewayContact> {
    this.current ??= new GatewayContact(stateDirOf(terms), this.gateway, Number.POSITIVE_INFINITY);
    if (this.current.isKnown) return this.current;
    // If the broker cannot say, treat the job as old, because waiting loses less than failing.
    const submittedAt = await this.submittedAt(jobId).catch(() => 0);
    // Compare with the host's start and not this process's, because a job that ends a standby is older than the
    // process.
    const startedAt = await this.hostStartedAt().catch(() => 0);
    this.current.countsFrom = Math.min(this.current.countsFrom, submittedAt < startedAt ? 0 : startedAt);
    return this.current;
  }
}
