/**
 * Keeps a job away from a runner whose line has proven too slow for its spec, and fails it if no other runner is left.
 * The job moves to a lane that avoids the runner, so all replicas know it, and the job holds up no other.
 */
import { cannotCross, slowLineText } from '@reelhost/reelbolt-protocol/internal';
import type { Context } from '../context.js';
import { whyWaiting } from '../core/waiting.js';
import type { FleetWatch } from '../fleet/fleet-watch.js';
import type { Availability } from '../store/availability.js';
import type { NewFailure } from '../store/failures.js';
import type { Assigner } from './assigner.js';
import { laneWithout } from './lanes.js';

/** How long the gateway remembers that a job's spec was on a line in vain. */
const KEEP_LOST_OFFERS_MS = 3_600_000;

export interface SlowOffersParts extends Context {
  readonly availability: Availability;
  readonly assigner: Assigner;
  readonly fleet?: Pick<FleetWatch, 'candidates'>;
}

export class SlowOffers {
  /** By job and runner, how long the offers were on the line in vain. */
  readonly #lostMs = new Map<string, number>();

  constructor(
    private readonly parts: SlowOffersParts,
    private readonly fail: (jobId: string, failure: NewFailure) => Promise<unknown>,
  ) {}

  interrupted(jobId: string, runnerId: string, triedMs: number): void {
    const { clock, limits, availability } = this.parts;
    const key = `${jobId} ${runnerId}`;
    if (!this.#lostMs.has(key)) clock.at(clock.now() + KEEP_LOST_OFFERS_MS, () => this.#lostMs.delete(key));
    const lostMs = (this.#lostMs.get(key) ?? 0) + triedMs;
    this.#lostMs.set(key, lostMs);
    if (cannotCross(lostMs, limits.leaseMs)) availability.inBackground('offer', () => this.#avoid(jobId, runnerId));
  }

  async #avoid(jobId: string, runnerId: string): Promise<void> {
    const { store, limits, assigner, fleet, log } = this.parts;
    const job = await store.jobs.read(jobId);
    const earlier = job && (await store.queue.lane(job.lane));
    if (job === undefined || earlier === undefined) return;
    const lane = laneWithout(runnerId, earlier, job);
    await store.queue.addLane(lane);
    if (!(await store.queue.changeLane(jobId, earlier.id, lane.id))) return;
    assigner.waits(lane.id);
    const message = slowLineText('spec', Buffer.byteLength(job.spec), limits.leaseMs);
    log('warn', 'request.abandoned', { jobId, runnerId, reason: message });
    const { reason } = whyWaiting(lane, job.maxOutputBytes, (await fleet?.candidates()) ?? []);
    if (reason === 'busy' || reason === 'unavailable') return;
    await this.fail(jobId, { op: '', code: 'input_too_large', fault: 'input', message, log: null });
  }
}
