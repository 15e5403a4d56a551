/** Plans the container of a benchmark. The trial container uses the same plan. */
import type { ContainerPlan, DedicatedPlan } from '@reelhost/containers/hardening';
import { labels } from '@reelhost/containers/labels';
import type { Job } from './job.js';
import type { Options } from './options.js';

export const CONTAINER_KIND = 'benchmark';
/** A container expires this many seconds after the last deadline of its job. Any executor may then remove it. */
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
    // Limit a file to one byte more than the disk limit, so that a file that is cut off at that size also exceeds the
    // disk limit, and the job fails with `disk_full`.
    dedicated: { ...host.extras, cpus: host.cpus.slice(0, job.cpu), env: job.env, maxFileBytes: job.diskBytes + 1 },
  };
}
