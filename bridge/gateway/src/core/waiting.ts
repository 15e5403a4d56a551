/** Explains why a job waits. It applies the routing rules in order, and reports the first one that leaves no runner. */
import type { Capabilities } from '@reelhost/reelbolt-protocol';
import { isKeptForTasks } from '@reelhost/reelbolt-protocol/requirements';
import {
  allUnmet,
  isAvoided,
  isOfTarget,
  type Lane,
  type RunnerIdentity,
  requiresOf,
  servesJobType,
} from './routing.js';
import { taskOf, taskOpOf } from './task-ops.js';

/** A runner that is connected to any replica. */
export interface Candidate {
  readonly identity: RunnerIdentity;
  readonly capabilities: Capabilities;
  /** What blocks the runner from getting any work now, such as `paused`. */
  readonly obstacle: string | undefined;
  readonly freeSlots: number;
  /** What blocks the runner from getting the jobs of a task, keyed by the task's op. */
  readonly taskObstacles?: ReadonlyMap<string, string>;
  /**
   * The tasks whose jobs the runner says it cannot start at the moment, each named by its op. The field is undefined if
   * the runner does not report such tasks.
   */
  readonly blockedOps?: readonly string[] | undefined;
  /** When the runner's newest job started. */
  readonly startedAt: string | null;
}

export interface Waiting {
  readonly reason: 'busy' | 'unavailable' | 'avoided' | 'unmet' | 'no_runner';
  readonly message: string;
  /**
   * The job's requirements that no runner meets. If every requirement is met by some runner, but no runner meets them
   * all, it lists those that the closest runner lacks. Null unless `reason` is `unmet`.
   */
  readonly unmet: string | null;
  /** The number of runners that could take the job. */
  readonly runners: number;
  readonly freeSlots: number;
  /**
   * The number of matching runners that have a free slot and report that they could start the job's task now. Set only
   * if the job runs a task and `reason` is `busy`.
   */
  readonly readyRunners?: number;
  /** The latest start time among the current jobs of the runners that could take this job. */
  readonly movedAt: string | null;
}

/**
 * The message for a job that waits although a matching runner has a free slot. The gateway does not know why the runner
 * rejects the job, so the message names one possible cause that would explain a long wait.
 */
const HAS_FREE_SLOT =
  'a matching runner has a free slot; a host may decline a job, as it does for 2 minutes after its owner cancels it';

export function whyWaiting(lane: Lane, maxOutputBytes: number, candidates: readonly Candidate[]): Waiting {
  const { jobType } = lane;
  const job = { jobType, requires: requiresOf(lane), maxOutputBytes };
  const offering = candidates.filter(
    ({ identity, capabilities }) => isOfTarget(lane, identity) && servesJobType(job, capabilities),
  );
  if (offering.length === 0) return blocked('no_runner', whyNoRunner(lane, candidates));

  const lacks = offering.map(({ capabilities }) => allUnmet(job, capabilities));
  const matching = offering.filter((_one, at) => lacks[at]?.length === 0);
  if (matching.length === 0) return unmetBy(lacks, lane);

  const allowed = matching.filter(({ identity }) => !isAvoided(lane, identity));
  if (allowed.length === 0) return blocked('avoided', 'every matching runner has already failed this work');

  const ready = allowed.filter((one) => obstacleFor(lane, one) === undefined);
  if (ready.length === 0) {
    const obstacles = [...new Set(allowed.map((one) => obstacleFor(lane, one)))].slice(0, 4);
    return blocked('unavailable', `every matching runner is ${obstacles.join(' or ')}`);
  }
  const op = taskOpOf(lane);
  const free = ready.filter((one) => one.freeSlots > 0 && !(op !== undefined && one.blockedOps?.includes(op)));
  const freeSlots = free.reduce((sum, one) => sum + one.freeSlots, 0);
  const busy = ready.length === 1 ? 'the matching runner is busy' : `${ready.length} matching runners are busy`;
  return {
    reason: 'busy',
    message: freeSlots === 0 ? busy : HAS_FREE_SLOT,
    unmet: null,
    runners: ready.length,
    freeSlots,
    ...(op !== undefined && { readyRunners: free.filter(({ blockedOps }) => blockedOps !== undefined).length }),
    movedAt:
      ready
        .flatMap(({ startedAt }) => startedAt ?? [])
        .sort()
        .at(-1) ?? null,
  };
}

/** Why a runner gets no job of this lane now. */
export function obstacleFor(lane: Lane, { obstacle, taskObstacles }: Candidate): string | undefined {
  return obstacle ?? taskObstacles?.get(taskOpOf(lane) ?? '');
}

/**
 * Explains why no runner serves the lane. The text names no other organisation, because an engine may show it to its
 * customer.
 */
function whyNoRunner(lane: Lane, candidates: readonly Candidate[]): string {
  const { jobType, target, orgId } = lane;
  const isPool = target === 'CloudPool';
  const connected = candidates.filter(({ identity }) => isOfTarget(lane, identity));
  if (connected.length > 0) {
    const none = `no connected runner of ${isPool ? 'the pool' : `organisation ${orgId}`}`;
    const task = taskOf(lane);
    if (task !== null) return `${none} offers the task ${task}`;
    return connected.some(({ capabilities }) => isKeptForTasks(jobType, requiresOf(lane), capabilities))
      ? `${none} has a working ffmpeg executor; a host without one runs only the tasks that it offers`
      : `${none} offers ${jobType}`;
  }
  const has = (kind: RunnerIdentity['kind']): boolean => candidates.some(({ identity }) => identity.kind === kind);
  if (isPool) {
    const hint = has('Desktop') ? '; joined hosts take only jobs with target OrgRunner' : '';
    return `no pool worker is connected${hint}`;
  }
  const otherOrgs = has('Desktop') ? '; the connected hosts joined with another orgId' : '';
  const pool = has('CloudPool') ? '; pool workers take only jobs with target CloudPool' : '';
  return `no host of organisation ${orgId} is connected${otherOrgs}${pool}`;
}

/**
 * Explains the wait of a job whose requirements no runner meets in full. `lacks` lists, for each runner, the
 * requirements that it does not meet.
 */
function unmetBy(lacks: readonly (readonly string[])[], lane: Lane): Waiting {
  const taskOp = taskOpOf(lane);
  const closest = lacks.reduce((best, one) => (one.length < best.length ? one : best));
  const nowhere = closest.filter((requirement) => lacks.every((one) => one.includes(requirement)));
  const unmet = (nowhere.length > 0 ? nowhere : closest).join(', ');
  const task = `the task ${taskOf(lane)}`;
  const isTask = (requirement: string): boolean => taskOp !== undefined && requirement === `ops: ${taskOp}`;
  const others = nowhere.filter((requirement) => !isTask(requirement)).join(', ');
  const wanted = [nowhere.some(isTask) && `offers ${task}`, others !== '' && `has ${others}`].filter(Boolean);
  const missing = closest.map((requirement) => (isTask(requirement) ? task : requirement)).join(', ');
  const message =
    nowhere.length > 0
      ? `no connected runner ${wanted.join(' or ')}`
      : `no connected runner meets all requirements together; the closest lacks ${missing}`;
  const raise = "; raise --max-output-bytes of a runner's ffmpeg executor, and of its Remotion executor if it has one";
  const fix = unmet.includes('maxOutputBytes') ? raise : '';
  return { ...blocked('unmet', message + fix), unmet };
}

function blocked(reason: Waiting['reason'], message: string): Waiting {
  return { reason, message, unmet: null, runners: 0, freeSlots: 0, movedAt: null };
}
