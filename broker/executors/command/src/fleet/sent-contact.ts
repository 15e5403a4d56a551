/**
 * Decides whether jobs wait for a gateway that this process has not reached yet. Jobs wait if the gateway has answered
 * since this host started. An answer from before the host started is enough too, once this process has received a job
 * that was also submitted before then. Otherwise a job fails soon, so that a script can run the work locally instead.
 */
import { GatewayContact } from '@reelhost/daemon/gateway/gateway-contact';
import { stateDirOf } from '@reelhost/daemon/host/state-dir';
import type { TaskContext } from '@reelhost/sdk';

export class SentContact {
  /** Tracks the gateway's last answer and its outages. All jobs share this object. */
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
    // If the broker cannot give the submission time, assume that the job is from before the host's start, because
    // waiting needlessly for the gateway does less harm than failing the job.
    const submittedAt = await this.submittedAt(jobId).catch(() => 0);
    // Compare with the host's start and not this process's, because a job that wakes this executor from standby is
    // always older than this process.
    const startedAt = await this.hostStartedAt().catch(() => 0);
    this.current.countsFrom = Math.min(this.current.countsFrom, submittedAt < startedAt ? 0 : startedAt);
    return this.current;
  }
}
