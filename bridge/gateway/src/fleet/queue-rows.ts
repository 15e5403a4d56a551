/**
 * Builds the queue's rows for the fleet's snapshot. It adds up the job counts of the lanes (see `core/routing.ts`),
 * once by job type and once by task.
 */
import type { QueueRow, TaskQueueRow } from '../core/fleet.js';
import { fitsLane } from '../core/routing.js';
import { taskOf } from '../core/task-ops.js';
import { type Candidate, obstacleFor, whyWaiting } from '../core/waiting.js';
import type { LaneRow } from '../store/fleet.js';
import { time } from './views.js';

/**
 * The maximum number of lanes (groups of waiting jobs with the same routing needs) for which {@link queuesOf} checks
 * whether a runner can take their jobs. It checks the longest lanes, and assumes that the others have a runner.
 */
const MOST_LANES = 500;

export function queuesOf(
  lanes: readonly LaneRow[],
  candidates: readonly Candidate[],
): { queue: QueueRow[]; taskQueue: TaskQueueRow[] } {
  const ready = candidates.filter(({ obstacle }) => obstacle === undefined);
  const byType = new Map<string, QueueRow>();
  const byTask = new Map<string, TaskQueueRow>();
  for (const [at, lane] of [...lanes].sort((a, b) => b.waiting - a.waiting).entries()) {
    const { jobType, target, orgId, waiting, held } = lane;
    const task = taskOf(lane);
    const [typeKey, taskKey] = [JSON.stringify([target, jobType]), JSON.stringify([target, jobType, task])];
    const isServed =
      at >= MOST_LANES ||
      waiting === 0 ||
      ready.some((one) => fitsLane(lane, one) && obstacleFor(lane, one) === undefined);
    const row: QueueRow = {
      jobType,
      target,
      waiting,
      held,
      oldestAt: time(lane.oldest),
      unserved: isServed ? 0 : waiting,
      unservedOrg: isServed ? null : orgId,
      // Reuse the row's existing reason, because a row shows only one, and computing a reason scans all runners.
      unservedWhy: isServed ? null : (byTask.get(taskKey)?.unservedWhy ?? whyWaiting(lane, 0, candidates).message),
    };
    byType.set(typeKey, sum(byType.get(typeKey), row));
    byTask.set(taskKey, { ...sum(byTask.get(taskKey), row), task });
  }
  return { queue: [...byType.values()], taskQueue: [...byTask.values()] };
}

function sum(before: QueueRow | undefined, row: QueueRow): QueueRow {
  if (before === undefined) return row;
  return {
    ...row,
    waiting: before.waiting + row.waiting,
    held: before.held + row.held,
    oldestAt: [before.oldestAt, row.oldestAt].filter((one) => one !== null).sort()[0] ?? null,
    unserved: before.unserved + row.unserved,
    unservedOrg: before.unservedOrg ?? row.unservedOrg,
    unservedWhy: before.unservedWhy ?? row.unservedWhy,
  };
}
