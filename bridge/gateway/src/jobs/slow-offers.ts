/**
 * Backs off the offers of a job whose spec is too large for a runner's slow link, so that the link can recover and
 * carry other jobs. The job fails once every matching connected runner has proved too slow. The job's lane lists those
 * runners, so that all replicas know them.
 */
import { backoffMs } from '@reelhost/daemon/backoff';
import { cannotCross, slowLineText } from '@reelhost/reelbolt-protocol/internal';
import type { Context } from '../context.js';
import type { RunnerIdentity } from '../core/routing.js';
import { whyWaiting } from '../core/waiting.js';
import type { FleetWatch } from '../fleet/fleet-watch.js';
import type { Runners } from '../runners/runners.js';
import type { Availability } from '../store/availability.js';
import type { NewFailure } from '../store/failures.js';
import type { Assigner } from './assigner.js';
import { laneWithSlow } from './lanes.js';

/** How long the gateway remembers the failed transfers of a job's spec to a runner. */
const KEEP_LOST_OFFERS_MS = 24 * 3_600_000;
/** How long a job is withheld from a runner to which its spec has repeatedly failed to transfer. */
const PAUSE = { firstMs: 60_000, maxMs: 480_000 };
const SLOW_AFTER_ROUNDS = 4;

interface Tries {
  /** The time spent on failed transfers of the job's spec since the last backoff. */
  lostMs: number;
  rounds: number;
  /**
   * Whether all runners that matched the job were too slow for it at the last check. The job fails only if two checks
   * in a row find that, because a faster runner may have been reconnecting.
   */
  wasHopeless: boolean;
}

export interface SlowOffersParts extends Context {
  readonly availability: Availability;
  readonly runners: Runners;
  readonly assigner: Assigner;
  readonly fleet?: Pick<FleetWatch, 'candidates'>;
}

export class SlowOffers {
  /** The failed transfers, by job and runner. */
  readonly #tries = new Map<string, Tries>();

  constructor(
    private readonly parts: SlowOffersParts,
    private readonly fail: (jobId: string, failure: NewFailure) => Promise<unknown>,
  ) {}

  interrupted(jobId: string, { key: runnerKey, runnerId }: RunnerIdentity, triedMs: number): void {
    const { clock, limits, availability, runners, log } = this.parts;
    const key = `${jobId} ${runnerKey}`;
    if (!this.#tries.has(key)) clock.at(clock.now() + KEEP_LOST_OFFERS_MS, () => this.#tries.delete(key));
    const tries = this.#tries.get(key) ?? { lostMs: 0, rounds: 0, wasHopeless: false };
    this.#tries.set(key, tries);
    tries.lostMs += triedMs;
    if (!cannotCross(tries.lostMs, limits.leaseMs)) return;
    tries.lostMs = 0;
    tries.rounds += 1;
    const pauseMs = backoffMs(PAUSE, tries.rounds - 1);
    const until = clock.now() + pauseMs;
    clock.at(until, runners.spare(runnerKey, jobId, until));
    log('warn', 'offer.too_slow', { jobId, runnerId, pauseMs });
    if (tries.rounds < SLOW_AFTER_ROUNDS) return;
    availability.inBackground('offer', () => this.#failIfAllAreSlow(jobId, runnerId, tries));
  }

  async #failIfAllAreSlow(jobId: string, runnerId: string, tries: Tries): Promise<void> {
    const { store, limits, assigner, fleet, log } = this.parts;
    const job = await store.jobs.read(jobId);
    const earlier = job && (await store.queue.lane(job.lane));
    if (job === undefined || earlier === undefined) return;
    const lane = laneWithSlow(runnerId, earlier);
    await store.queue.addLane(lane);
    if (!(await store.queue.changeLane(jobId, earlier.id, lane.id))) return;
    assigner.waits(lane.id);
    const connected = (await fleet?.candidates()) ?? [];
    const others = connected.filter(({ identity }) => !lane.needs?.slowRunners?.includes(identity.runnerId));
    const { reason } = whyWaiting(lane, job.maxOutputBytes, others);
    const isHopeless = reason !== 'busy' && reason !== 'unavailable';
    const isConfirmed = isHopeless && tries.wasHopeless;
    tries.wasHopeless = isHopeless;
    if (!isConfirmed) return;
    const message = slowLineText('spec', Buffer.byteLength(job.spec), limits.leaseMs);
    log('warn', 'request.abandoned', { jobId, runnerId, reason: message });
    await this.fail(jobId, { op: '', code: 'input_too_large', fault: 'input', message, log: null });
  }
}
