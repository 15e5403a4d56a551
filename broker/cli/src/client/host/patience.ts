/**
 * Applies the stop policy (`Patience`), which selects the running jobs that a stop or a restart waits for before it
 * sends SIGTERM. The other jobs get only `stop_sec` to end.
 */
import type { Patience } from '../../core/supervisor/host-state.js';
import type { BrokerStatus, HeldJob } from '../health/broker-status.js';

export type { Patience };

/** The flags of `stop` and `restart`. */
export interface PatienceFlags {
  readonly drain?: boolean;
  readonly now?: boolean;
}

/** Returns the stop policy that the flags select. */
export function patienceOf({ drain, now }: PatienceFlags): Patience {
  return now === true ? 'none' : drain === true ? 'all' : 'unrepeatable';
}

/**
 * Lists the jobs of the named executors that a stop must wait for, even if an executor is starting or disconnected.
 * Returns null while the broker cannot tell.
 */
export function awaitedJobs(
  { stats, connected }: BrokerStatus,
  executors: readonly (string | undefined)[],
  patience: Patience,
): HeldJob[] | null {
  if (patience === 'none') return [];
  // Return null if `stats` counts more running jobs than `connected` does. An executor may have disconnected between
  // the two queries, and its jobs would then be missing from the list.
  const accounted = connected.reduce((sum, { inFlight }) => sum + inFlight, 0);
  if (stats === null || stats.in_flight > accounted) return null;
  const jobs = new Map<string, HeldJob>();
  for (const { job_id: jobId, task, repeatable, executor, reason } of stats.held_slots ?? []) {
    if (reason !== 'stopping' && executors.includes(executor)) jobs.set(jobId, { jobId, task, repeatable });
  }
  for (const { name, runtimeId, jobs: running } of connected) {
    if (executors.includes(name ?? runtimeId)) for (const job of running) jobs.set(job.jobId, job);
  }
  return [...jobs.values()].filter(({ repeatable }) => patience === 'all' || !repeatable);
}

/**
 * Whether the stop interrupts every script that waits for the job `id`; false if none waits for it. An interrupted
 * script may cancel the job, so the job is not certain to finish or to run again. `finishing` lists the jobs that the
 * stop waits for.
 */
export function mayEndWithScript(
  { connected, activity }: BrokerStatus,
  id: string,
  finishing: readonly HeldJob[],
): boolean {
  const finishes = (waiter: string): boolean => {
    const root = activity?.running.find(({ runningStepIds }) => runningStepIds?.includes(waiter))?.id;
    return finishing.some(({ jobId }) => jobId === waiter || jobId === root);
  };
  const job = connected.flatMap(({ jobs }) => jobs).find(({ jobId }) => jobId === id);
  return job?.awaitedBy !== undefined && !job.awaitedBy.some(finishes);
}

/** Names a job by its task and short id, such as `transcribe 1a2b3c4d`. */
export function jobName({ task, jobId }: Pick<HeldJob, 'task' | 'jobId'>): string {
  return `${task} ${jobId.slice(0, 8)}`;
}
