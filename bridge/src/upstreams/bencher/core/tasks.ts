/** Translates a claimed job into its two broker jobs: the image pull, then the benchmark. */
import type { ClaimedJob } from '@reelhost/bencher-protocol';
import { BENCHMARK_TASK, type BenchmarkArgs, PREPARE_TASK, pullIdOf } from '@reelhost/daemon/tasks/benchmark';
import type { TaskRequest } from '../../../core/work.js';
import type { Job } from './state.js';

/** The longest timeout that the broker accepts. */
const MAX_TIMEOUT_MS = 86_400_000;
/**
 * The broker's timeout is this much later than the job's, and only a backstop. The executor enforces the job's timeout
 * itself, which preserves the output.
 */
const BACKSTOP_MS = 120_000;
/**
 * How long the runner lets a job exceed its timeout. By default the server cancels a job 60 s after its timeout, and
 * drops its output. This value leaves 15 s to stop the job and send the result before then.
 */
export const GRACE_SEC = 45;

/**
 * Returns the id of the broker job for the current stage: the image pull or the benchmark. The id derives from the
 * job's UUID, so a benchmark that is submitted twice runs only once.
 */
export function taskIdOf({ uuid, stage }: Pick<Job, 'uuid' | 'stage'>): string {
  const id = uuid.replaceAll('-', '').toLowerCase();
  return stage === 'pulling' ? pullIdOf(id) : id;
}

export function imageNameOf({ config }: ClaimedJob): string {
  return config.image ?? `${config.project}@${config.digest}`;
}

export function requestOf(claim: ClaimedJob, isPull: boolean): TaskRequest {
  const { uuid, spec, config } = claim;
  const secrets: Record<string, string> = {};
  const hide = (value: string): string => {
    // The secret's name includes the job's UUID. Whoever submits the job cannot know that in advance, and so cannot put
    // a reference to the secret into the job.
    const name = `${uuid}-${Object.keys(secrets).length}`;
    secrets[name] = value;
    return `reelhost-secret:${name}`;
  };
  const args: BenchmarkArgs = {
    title: `${isPull ? 'pull' : 'benchmark'} ${imageNameOf(claim)}`,
    image: {
      registry: config.registry,
      repository: config.project,
      digest: config.digest,
      token: isPull ? hide(claim.oci_token) : undefined,
    },
    entrypoint: config.entrypoint,
    cmd: config.cmd,
    // The values are treated as secrets, because CI systems pass credentials in the environment.
    env: Object.fromEntries(Object.entries(config.env ?? {}).map(([name, value]) => [name, hide(value)])),
    iterations: config.iter,
    allowFailure: config.allow_failure,
    files: config.file_paths,
    sizesOnly: config.file_size === true || config.build_time === true,
    timeoutSec: Math.min(config.timeout, (MAX_TIMEOUT_MS - BACKSTOP_MS) / 1_000),
    graceSec: GRACE_SEC,
    cpu: spec.cpu,
    memoryBytes: spec.memory,
    diskBytes: spec.disk,
    network: spec.network,
    sandbox: spec.sandbox,
    os: spec.os,
    architecture: spec.architecture,
  };
  return {
    task: isPull ? PREPARE_TASK : BENCHMARK_TASK,
    argsText: JSON.stringify(args),
    secrets,
    // The image pull needs no timeout of its own, because the runner cancels it after `--max-wait-sec`.
    timeoutMs: isPull ? MAX_TIMEOUT_MS : args.timeoutSec * 1_000 + BACKSTOP_MS,
    exclusive: !isPull,
  };
}
