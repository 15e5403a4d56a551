/**
 * Tracks the executors on standby. The host keeps offering their job types to the gateway, and a job that needs one
 * waits for it to start.
 */
import { EXECUTOR_FAULT_TASK } from '@reelhost/daemon/host/executor-fault';
import { jobTypeOfTask } from '@reelhost/protocol';
import type { RegisteredRuntime } from '../../../core/work.js';

/** An executor that is on standby or paused, or that was woken from standby and has so far failed to start. */
export interface StandbyExecutor {
  readonly name: string | undefined;
  readonly jobTypes: readonly string[];
  /**
   * The phase becomes `failed` only after a second failed start, because a startup check can time out on a busy host.
   */
  readonly phase: 'standby' | 'paused' | 'retrying' | 'failed';
  /** The `triedAt` that the executor reported for its first failed start. Another value means a second failure. */
  readonly firstTriedAt?: unknown;
}

export function standbyExecutorsOf(
  runtimes: readonly RegisteredRuntime[],
  before: readonly StandbyExecutor[],
): StandbyExecutor[] {
  return runtimes.flatMap(({ name, standby, paused, tasks }): StandbyExecutor | [] => {
    const jobTypes = Object.keys(tasks).flatMap((key) => jobTypeOfTask(key) ?? []);
    if (paused === true || standby !== undefined) return { name, jobTypes, phase: paused ? 'paused' : 'standby' };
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
