/** Which running jobs a stop or a restart waits for before it sends SIGTERM. The others get `stop_sec`. */
import type { BrokerStatus, HeldJob } from './broker-status.js';

/** `unrepeatable`: the jobs that would fail for good if they were interrupted. */
export type Patience = 'all' | 'unrepeatable' | 'none';

/** The flags of `stop` and `restart`. */
export interface PatienceFlags {
  readonly drain?: boolean;
  readonly now?: boolean;
}

/** What the flags ask for. */
export function patienceOf({ drain, now }: PatienceFlags): Patience {
  return now === true ? 'none' : drain === true ? 'all' : 'unrepeatable';
}

/** The jobs to wait for, of the named executors. Null while the broker cannot tell. */
export function awaitedJobs(
  { stats, connected }: BrokerStatus,
  executors: readonly (string | undefined)[],
  patience: Patience,
): HeldJob[] | null {
  if (patience === 'none') return [];
  // After a broker restart, executions are back before their executors.
  const accounted = connected.reduce((sum, { inFlight }) => sum + inFlight, 0);
  if (stats === null || stats.in_flight > accounted) return null;
  return connected
    .filter(({ name, runtimeId }) => executors.includes(name ?? runtimeId))
    .flatMap(({ jobs }) => jobs)
    .filter(({ repeatable }) => patience === 'all' || !repeatable);
}

/** `transcribe 1a2b3c4d` */
export function jobName({ task, jobId }: HeldJob): string {
  return `${task} ${jobId.slice(0, 8)}`;
}
