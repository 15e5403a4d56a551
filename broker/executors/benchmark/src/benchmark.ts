/**
 * Runs the iterations of a benchmark job. Once the first has started, a failure is returned in the result instead of
 * being thrown, so that the output so far is not lost.
 */

import { statusOf } from '@reelhost/containers/engine';
import type { ContainerPlan } from '@reelhost/containers/hardening';
import { type BenchmarkIteration, type BenchmarkResult, RUNNING_STAGE } from '@reelhost/daemon/tasks/benchmark';
import { awakeClock } from '@reelhost/protocol/internal';
import type { TaskContext } from '@reelhost/sdk';
import type { ReadyHost } from './container-host.js';
import { containerPlan } from './container-plan.js';
import { IterationTimeout, jsonBytes, runIteration } from './iteration.js';
import { admitJob, commandOf, type Job } from './job.js';
import type { Options } from './options.js';

/** The share of the broker's maximum result size that is reserved for describing a failure. */
const FAILURE_BYTES = 16 * 1024;
const MAX_MESSAGE_LENGTH = 1_000;

export type JobContext = Pick<TaskContext, 'jobId' | 'signal' | 'progress' | 'terms'>;

export interface PreparedJob {
  readonly job: Job;
  readonly container: ContainerPlan;
  readonly workingDir: string;
}

/** Validates a job, gets its image and plans its container. @throws TaskError if this host cannot run the job */
export async function prepare(
  args: unknown,
  host: ReadyHost,
  options: Options,
  context: JobContext,
): Promise<PreparedJob> {
  const job = admitJob(args, host, options);
  const { Id, Config } = await host.images.get(job.image, context);
  const run = { image: Id, argv: commandOf(job, Config), jobId: context.jobId, lifeSec: job.timeoutSec + job.graceSec };
  const container = containerPlan({ ...job, ...run }, host, options);
  return { job, container, workingDir: Config.WorkingDir ?? '/' };
}

export async function runBenchmark(
  host: ReadyHost,
  prepared: PreparedJob,
  context: JobContext,
): Promise<BenchmarkResult> {
  const { job } = prepared;
  const iterations: BenchmarkIteration[] = [];
  const failed = (code: string, reason: string): BenchmarkResult => {
    const message = reason.slice(0, MAX_MESSAGE_LENGTH);
    return { iterations, failure: { code, message }, exitCode: iterations.at(-1)?.exitCode || 1, stderrTail: message };
  };
  const grace = job.graceSec === 0 ? '' : ` plus ${job.graceSec} s for all iterations`;
  const late = `the benchmark did not finish within its timeout of ${job.timeoutSec} s${grace}`;
  const deadline = awakeClock.now() + (job.timeoutSec + job.graceSec) * 1_000;
  let freeBytes = context.terms.maxResultBytes - FAILURE_BYTES;
  await host.guard.start();
  for (let done = 0; done < job.iterations; done += 1) {
    const timeoutSec = (deadline - awakeClock.now()) / 1_000;
    if (timeoutSec <= 0) return failed('timeout', late);
    const detail = `iteration ${done + 1} of ${job.iterations}`;
    context.progress({ stage: RUNNING_STAGE, percent: Math.floor((100 * done) / job.iterations), detail });
    const maxBytes = Math.floor(freeBytes / (job.iterations - done));
    const { output, error, ranOutOfMemory } = await runIteration(
      host,
      { ...prepared, timeoutSec, maxBytes },
      context.signal,
    );
    iterations.push(output);
    freeBytes -= jsonBytes(output) + 1;
    if (error instanceof IterationTimeout) return failed(error.code, `${detail} ${error.message}`);
    // Evict an image that the container engine refuses to run. A crash while loading an image can leave it not
    // unpacked, and every later job with that image would fail too.
    if (error?.code === 'container_unavailable' && statusOf(error.cause ?? {}) !== undefined)
      await host.images.evict(prepared.container.image);
    if (error !== undefined) return failed(error.code, error.code === 'timeout' ? late : error.message);
    if (output.exitCode === 0 || job.allowFailure) continue;
    return ranOutOfMemory
      ? failed('memory_limit', `the benchmark needed more than its ${job.memoryBytes} bytes of memory`)
      : failed('exit_code', `the benchmark ended with exit code ${output.exitCode} in ${detail}`);
  }
  return { iterations };
}
