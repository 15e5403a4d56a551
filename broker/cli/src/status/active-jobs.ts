/**
 * Lists the jobs that occupy a host: those that the broker runs, and remote ones that a bridge holds between two ops.
 */
import type { BridgeJob } from '@reelhost/daemon/host/host-files';
import type { JobEntry } from '../client/jobs/history.js';
import type { HostStatus } from './host-status.js';

export interface ActiveJob extends Pick<JobEntry, 'id' | 'from' | 'what' | 'name' | 'org'> {
  /** The broker's view of the job, while one of its ops runs. */
  readonly entry?: JobEntry;
  /** What the job is doing while none of its ops runs. */
  readonly phase?: string;
}

/** Lists the broker's running jobs, oldest first, and then those that only a bridge holds. */
export function activeJobs({ broker, bridge, bencher }: HostStatus): ActiveJob[] {
  const running = broker.activity?.running ?? [];
  const starting = broker.activity?.starting ?? [];
  const held = bridge.alive ? bridge.jobs : [];
  const jobs: ActiveJob[] = running.map((entry) => ({
    ...namesOf(held.find(({ jobId }) => jobId === entry.id)),
    ...entry,
    entry,
  }));
  for (const job of held) {
    if (job.ending || running.some(({ id }) => id === job.jobId)) continue;
    const isStarting = starting.some(({ id }) => id === job.jobId);
    const phase = isStarting ? 'waiting for its executor to start' : 'between two ops';
    jobs.push({ id: job.jobId, from: 'gateway', what: job.jobType, ...namesOf(job), phase });
  }
  for (const { jobId, jobType, op, ending } of bencher.alive ? bencher.jobs : []) {
    if (!ending && op !== 'running') jobs.push({ id: jobId, from: 'bencher', what: jobType, phase: op ?? 'waiting' });
  }
  return jobs;
}

/** Returns a remote job's name and organisation. */
function namesOf(job: BridgeJob | undefined): Pick<JobEntry, 'name' | 'org'> {
  const { name, org } = job ?? {};
  return { ...(name && { name }), ...(org && { org }) };
}
