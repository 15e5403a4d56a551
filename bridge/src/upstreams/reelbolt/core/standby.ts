/** Follows the executors on standby. The host offers their job types, and a job waits while they start. */
import { EXECUTOR_FAULT_TASK } from '@reelhost/daemon/executor-fault';
import { jobTypeOfTask } from '@reelhost/protocol';
import type { RegisteredRuntime } from '../../../core/work.js';

/** An executor on standby, or one that has had a fault ever since it left standby. */
export interface StandbyExecutor {
  readonly name: string | undefined;
  readonly jobTypes: readonly string[];
  /**
   * The phase becomes `failed` only after a second failed start, because a startup check can time out on a busy host.
   */
  readonly phase: 'standby' | 'retrying' | 'failed';
  /** The `triedAt` that the executor reported for its first failed start. Another value means a second failure. */
  readonly firstTriedAt?: unknown;
}

export function standbyExecutorsOf(
  runtimes: readonly RegisteredRuntime[],
  before: readonly StandbyExecutor[],
): StandbyExecutor[] {
  return runtimes.flatMap(({ name, standby, tasks }): StandbyExecutor | [] => {
    if (standby !== undefined)
      return { name, jobTypes: Object.keys(tasks).flatMap((key) => jobTypeOfTask(key) ?? []), phase: 'standby' };
    const known = before.find((each) => each.name === name);
    const fault = tasks[EXECUTOR_FAULT_TASK];
    if (known === undefined || fault === undefined) return [];
    const triedAt = fault.attributes?.['triedAt'];
    const { firstTriedAt = triedAt } = known;
    return { ...known, firstTriedAt, phase: triedAt === firstTriedAt ? 'retrying' : 'failed' };
  });
}

export function hasStandbyExecutor(
  standbyExecutors: readonly StandbyExecutor[],
  jobType: string,
  phase: StandbyExecutor['phase'],
): boolean {
  return standbyExecutors.some((each) => each.phase === phase && each.jobTypes.includes(jobType));
}
