/** The container of a benchmark. The trial gets the same one. */
import type { ContainerPlan, DedicatedPlan } from '@reelhost/containers/hardening';
import { labels } from '@reelhost/containers/labels';
import type { Job } from './job.js';
import type { Options } from './options.js';

export const CONTAINER_KIND = 'benchmark';
/** This long after its job's last deadline, any executor may remove a container. */
const SPARE_SEC = 600;

/** Settings that not every engine supports. */
export type Extras = Pick<DedicatedPlan, 'init' | 'seccomp'>;

export interface PlannedJob extends Pick<Job, 'cpu' | 'memoryBytes' | 'diskBytes' | 'env' | 'network'> {
  readonly image: string;
  readonly argv: readonly string[];
  readonly jobId: string;
  readonly lifeSec: number;
}

export function containerPlan(
  job: PlannedJob,
  host: { readonly cpus: readonly number[]; readonly extras: Extras },
  options: Options,
): ContainerPlan {
  return {
    image: job.image,
    argv: job.argv,
    labels: { ...labels(CONTAINER_KIND, job.lifeSec + SPARE_SEC), 'reelhost.job': job.jobId },
    memoryBytes: job.memoryBytes,
    processes: options['max-processes'],
    cores: job.cpu,
    ...(job.network && { network: 'bridge' }),
    // One byte more, so that a file which was cut off is over the disk limit.
    dedicated: { ...host.extras, cpus: host.cpus.slice(0, job.cpu), env: job.env, maxFileBytes: job.diskBytes + 1 },
  };
}
