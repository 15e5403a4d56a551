/**
 * Tracks the jobs of one round that would start if their executor had registered, or had read its earlier `execute`
 * messages. They keep their resources and queue slots, so that later jobs for other executors do not overtake them.
 */
import type { Job } from '../model/job.js';
import type { Needs } from '../model/needs.js';
import type { Peer } from '../model/peer.js';
import type { Lane } from '../model/ready-lanes.js';
import { LIMITS } from '../settings.js';
import type { Budget } from '../sharing/budget.js';
import { freeSlots } from '../sharing/coordinators.js';
import { queueLimit } from '../sharing/policy.js';
import type { Core } from '../state.js';

export class WithheldJobs {
  readonly #byPeer = new Map<Peer, { readonly lane: Lane; readonly job: Job }[]>();

  constructor(
    private readonly core: Core,
    private readonly budget: Budget,
  ) {}

  /**
   * Postpones the first job of a lane until its executor has read its earlier messages. Returns whether the job has
   * left the lane for this round, so that the next one can be considered.
   */
  add(lane: Lane, job: Job, peer: Peer, needs: Needs | null): boolean {
    const { core } = this;
    const { queue, sessionId } = job.definition;
    const slots = freeSlots(core, peer);
    peer.withheldOrderBytes = Math.max(peer.withheldOrderBytes, slots * job.argsBytes);
    const jobs = this.#byPeer.get(peer) ?? [];
    const isQueueLimited = sessionId === null && queueLimit(core, queue) < LIMITS.queueConcurrency.max;
    if ((needs === null && !isQueueLimited) || jobs.length >= slots) return false;
    this.budget.reserve(queue, needs);
    if (needs !== null) core.claims.push({ job, needs, peer });
    core.lanes.drop(lane);
    jobs.push({ lane, job });
    this.#byPeer.set(peer, jobs);
    return true;
  }

  /** Returns the withheld jobs to their lanes. Call it at the end of the round. */
  putBack(): void {
    for (const jobs of this.#byPeer.values())
      for (const { lane, job } of jobs) if (job.state === 'available') this.core.lanes.insert(job, lane.route);
  }
}
