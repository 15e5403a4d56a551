/**
 * Decides which runner gets which job (specification: Routing and targets; Capabilities, rules). A runner with a free
 * slot gets only jobs of its target and organisation whose `requires` it meets. The highest priority goes first, then
 * the oldest job.
 *
 * A lane holds the waiting jobs that have the same target, organisation, job type, requirements and avoided runners.
 * The gateway matches its runners against whole lanes, and reads jobs only from the matching ones. It therefore never
 * scans the lanes that none of its runners can serve.
 */
import { advertisedNameOf, type Capabilities } from '@reelhost/reelbolt-protocol';
import { isKeptForTasks, type Requirements, unmetRequirements } from '@reelhost/reelbolt-protocol/requirements';
import { taskOpOf } from './task-ops.js';

/**
 * Where a job may run: on a pool worker (`CloudPool`), or on a device of the job's organisation (`OrgRunner`). Only the
 * engine client changes a job's target, and only while the job is queued.
 */
export type Target = 'CloudPool' | 'OrgRunner';

/** A runner's identity, as verified from its hello. */
export interface RunnerIdentity {
  /** `device:<id>` or `pool:<workerName>`. Jobs belong to this key, not to a connection. */
  readonly key: string;
  readonly runnerId: string;
  readonly kind: 'Desktop' | 'CloudPool';
  readonly orgId: string | null;
}

/** The routing conditions that a group of waiting jobs have in common. */
export interface Lane {
  readonly id: string;
  readonly target: Target;
  readonly orgId: string;
  readonly jobType: string;
  readonly runtimeImageDigest: string | null;
  readonly fontsetVersion: string | null;
  /**
   * The lane's further routing conditions. Absent if `avoidRunners` and `slowRunners` would be empty, and the jobs
   * require nothing besides the image digest and the font set.
   */
  readonly needs?: {
    readonly requires: Requirements;
    readonly avoidRunners: readonly string[];
    /**
     * The runners whose connection has repeatedly been too slow to receive the `spec` of these jobs in time. Unlike
     * avoided runners, they are still offered the jobs.
     */
    readonly slowRunners?: readonly string[];
  };
}

/** A waiting job. A lower `seq` is older. */
export interface WaitingJob {
  readonly id: string;
  readonly lane: string;
  readonly priority: number;
  readonly seq: number;
  readonly maxOutputBytes: number;
}

/** A connected runner that could take work now. */
export interface Taker {
  readonly identity: RunnerIdentity;
  readonly capabilities: Capabilities;
  readonly freeSlots: number;
  /** Whether this runner has just rejected the job. */
  readonly hasRejected: (jobId: string) => boolean;
  /** Returns how many more jobs of this task the runner may get. By default only its free slots limit them. */
  readonly roomFor?: (taskOp: string) => number;
}

interface Demand {
  readonly jobType: string;
  readonly requires: { readonly [Name in keyof Requirements]?: unknown };
  readonly maxOutputBytes: number;
}

type Offer = Pick<Capabilities, 'jobTypes' | 'runtimeImageDigest' | 'fontsetVersion' | 'maxOutputBytes'>;

export function servesJobType({ jobType, requires }: Omit<Demand, 'maxOutputBytes'>, capabilities: Offer): boolean {
  const isAdvertised = advertisedNameOf(jobType, capabilities.jobTypes) !== undefined;
  return isAdvertised && !isKeptForTasks(jobType, requires, capabilities);
}

/**
 * Lists the job's requirements that these capabilities do not meet, each as `name: value`. A null or absent requirement
 * is always met.
 */
export function allUnmet({ jobType, requires, maxOutputBytes }: Demand, capabilities: Offer): string[] {
  if (!servesJobType({ jobType, requires }, capabilities)) return [`jobType: ${jobType}`];
  const lacks = unmetRequirements(requires, capabilities);
  return capabilities.maxOutputBytes < maxOutputBytes ? [...lacks, `maxOutputBytes: ${maxOutputBytes}`] : lacks;
}

/** The name of the first requirement that these capabilities do not meet, or undefined. */
export function unmet(job: Demand, capabilities: Offer): string | undefined {
  return allUnmet(job, capabilities)[0]?.split(':', 1)[0];
}

/** Whether a runner may take jobs of this lane. */
export function fitsLane(lane: Lane, { identity, capabilities }: Pick<Taker, 'identity' | 'capabilities'>): boolean {
  if (!isOfTarget(lane, identity) || isAvoided(lane, identity)) return false;
  return allUnmet({ jobType: lane.jobType, requires: requiresOf(lane), maxOutputBytes: 0 }, capabilities).length === 0;
}

export function isOfTarget({ target, orgId }: Lane, identity: RunnerIdentity): boolean {
  return identity.kind === 'CloudPool' ? target === 'CloudPool' : target === 'OrgRunner' && orgId === identity.orgId;
}

export function isAvoided({ needs }: Lane, { runnerId }: RunnerIdentity): boolean {
  return needs?.avoidRunners.includes(runnerId) === true;
}

export function requiresOf(lane: Lane): Requirements {
  return lane.needs?.requires ?? lane;
}

export function runnerIdOf(runnerKey: string): string {
  return runnerKey.replace(/^(?:device|pool):/, '');
}

/** Compares waiting jobs in the order in which they are assigned: highest priority first, then oldest first. */
export function queueOrder(a: Pick<WaitingJob, 'priority' | 'seq'>, b: Pick<WaitingJob, 'priority' | 'seq'>): number {
  return b.priority - a.priority || a.seq - b.seq;
}

/**
 * Distributes waiting jobs among runners, preferring the runner with the most free slots. A task's job goes to the
 * runner with the fewest jobs instead: each host has its own limits for a task, so free slots do not show how many more
 * such jobs it can run. `room` holds each organisation's remaining pool slots.
 */
export function shareOut<T extends Taker>(
  waiting: readonly WaitingJob[],
  takers: readonly T[],
  lanes: ReadonlyMap<string, Lane>,
  room: ReadonlyMap<string, number>,
): { readonly job: WaitingJob; readonly taker: T }[] {
  const free = new Map(takers.map((taker) => [taker, taker.freeSlots]));
  const left = new Map(room);
  const shares: { job: WaitingJob; taker: T }[] = [];
  const hasRoom = (taker: T, op: string): boolean => {
    const room = taker.roomFor?.(op) ?? Number.POSITIVE_INFINITY;
    if (room >= taker.freeSlots) return true;
    const isGiven = (share: (typeof shares)[number]): boolean =>
      share.taker === taker && taskOpOf(lanes.get(share.job.lane) ?? {}) === op;
    return shares.filter(isGiven).length < room;
  };
  for (const job of [...waiting].sort(queueOrder)) {
    const lane = lanes.get(job.lane);
    if (lane === undefined) continue;
    const roomOfOrg = lane.target === 'CloudPool' ? (left.get(lane.orgId) ?? 0) : Number.POSITIVE_INFINITY;
    if (roomOfOrg <= 0) continue;
    const op = taskOpOf(lane);
    let best: T | undefined;
    let bestRank = Number.NEGATIVE_INFINITY;
    for (const [taker, slots] of free) {
      const rank = op === undefined ? slots : slots - taker.capabilities.slots;
      if (slots <= 0 || rank <= bestRank) continue;
      if (taker.capabilities.maxOutputBytes < job.maxOutputBytes || taker.hasRejected(job.id)) continue;
      if (!fitsLane(lane, taker) || (op !== undefined && !hasRoom(taker, op))) continue;
      [best, bestRank] = [taker, rank];
    }
    if (best === undefined) continue;
    free.set(best, (free.get(best) ?? 0) - 1);
    left.set(lane.orgId, roomOfOrg - 1);
    shares.push({ job, taker: best });
  }
  return shares;
}
