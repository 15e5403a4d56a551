/**
 * Runs one iteration of a benchmark in a new container, checks its disk use, reads its output files and removes the
 * container. It waits for that removal however long it takes, because the broker gives the host to other work as soon
 * as the job ends.
 */
import { isUtf8 } from 'node:buffer';
import { posix } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { readContainerFile, writtenBytes } from '@reelhost/containers/container-files';
import { type ContainerEnd, containerName, runAndKeep } from '@reelhost/containers/container-run';
import { refused } from '@reelhost/containers/engine';
import type { ContainerPlan } from '@reelhost/containers/hardening';
import { OutputEnds } from '@reelhost/containers/output-ends';
import type { BenchmarkIteration } from '@reelhost/daemon/tasks/benchmark';
import { awakeClock } from '@reelhost/protocol/internal';
import { TaskError } from '@reelhost/sdk';
import type { ReadyHost } from './container-host.js';
import { watchEngineStop } from './engine-stop.js';
import type { Job } from './job.js';

/** 128 + SIGKILL. */
const KILLED = 137;
/**
 * Matches what Podman's init prints before it exits with 1 because it cannot start the program. Docker's init names the
 * program and uses a shell's exit codes.
 */
const NOT_EXECUTED = /^ERROR \(catatonit:\d+\): failed to exec pid1: (No such file)?/;
/** The bytes reserved for the field names, numbers and truncation markers in an iteration's JSON. */
const FRAME_BYTES = 256;
/**
 * The wait between checks of the container's disk use is `factor` times a check's duration, between `minMs` and
 * `maxMs`. The checks are kept rare, because they disturb the benchmark.
 */
const DISK_REST = { factor: 100, minMs: 1_000, maxMs: 15_000 };
/**
 * The largest tolerated jump of the wall clock during an iteration. A larger jump means that the host slept or its
 * clock was set, and either makes the timings wrong. The tolerance is for WSL, whose clock drifts by a few seconds.
 */
const CLOCK_STEP_MS = 5_000;

export interface IterationPlan {
  readonly job: Job;
  readonly container: ContainerPlan;
  readonly workingDir: string;
  /**
   * The seconds that remain of the time for all iterations together (`job.timeoutSec` plus `job.graceSec`). This
   * iteration is also limited to `job.timeoutSec`, counted from the start of its container.
   */
  readonly timeoutSec: number;
  /** The maximum size of this iteration's JSON in the result. */
  readonly maxBytes: number;
}

export interface IterationEnd {
  readonly output: BenchmarkIteration;
  readonly ranOutOfMemory: boolean;
  /** Why the job cannot go on, whatever the exit code. */
  readonly error: TaskError | undefined;
}

export class IterationTimeout extends TaskError {}

export async function runIteration(host: ReadyHost, plan: IterationPlan, signal: AbortSignal): Promise<IterationEnd> {
  const { job, container, timeoutSec, maxBytes } = plan;
  const name = containerName();
  const [stdout, stderr] = [new OutputEnds(maxBytes), new OutputEnds(maxBytes)];
  const note = (line: string): void => stderr.feed(Buffer.from(`\nreelhost: ${line}`));
  const over = new AbortController();
  const running = AbortSignal.any([signal, over.signal]);
  const checkDisk = async (until: AbortSignal): Promise<void> => {
    if ((await writtenBytes(host.engine, name, until)) > job.diskBytes)
      throw new TaskError('disk_full', `the benchmark wrote more than its ${job.diskBytes} bytes of disk`);
  };
  const startedAt = performance.now();
  const leadMs = wallLeadMs();
  let end: ContainerEnd | undefined;
  let files: BenchmarkIteration['files'] = [];
  let error: TaskError | undefined;
  const onStarted = (): void => {
    const late = new IterationTimeout('timeout', `did not finish within the timeout of ${job.timeoutSec} s`);
    sleep(job.timeoutSec * 1_000, undefined, { signal: running }).then(
      () => over.abort(late),
      () => undefined,
    );
  };
  try {
    const engineStop = watchEngineStop(host.engine, name, running);
    watchDisk(checkDisk, running).catch((reason: unknown) => over.abort(reason));
    end = await runAndKeep(host, name, container, {
      argv: container.argv,
      timeoutSec,
      signal: running,
      onStarted,
      onStdout: (chunk) => stdout.feed(chunk),
      onStderr: (chunk) => stderr.feed(chunk),
    }).finally(() => over.abort());
    if (Math.abs(wallLeadMs() - leadMs) > CLOCK_STEP_MS)
      throw new TaskError('interrupted', 'the host slept, or its clock was set, during the benchmark');
    if (!end.isOutputComplete)
      throw new TaskError(
        'container_unavailable',
        'the container engine was unreachable during the benchmark, and output may be lost',
      );
    if (end.exitCode === KILLED && engineStop.wasSeen)
      throw new TaskError('interrupted', 'the container engine was stopped during the benchmark');
    const notExecuted = end.exitCode === 1 && NOT_EXECUTED.exec(stderr.within(FRAME_BYTES).text);
    if (notExecuted) {
      end = { ...end, exitCode: notExecuted[1] === undefined ? 126 : 127 };
      note(`${container.argv[0]} cannot be started: it is missing or not executable`);
    }
    if (end.ranOutOfMemory) note(`a process was killed at the memory limit of ${job.memoryBytes} bytes`);
    await checkDisk(signal);
    files = await readFiles(host, name, plan, note, signal);
  } catch (thrown) {
    const cause = refused(thrown);
    error = cause instanceof TaskError ? cause : new TaskError('internal_error', String(cause), { cause });
  }
  const durationMs = end?.runningMs ?? Math.round(performance.now() - startedAt);
  await host.removals.container(name);

  // Truncate stderr first, down to a sixteenth of the space, because the metrics are in the files or in stdout.
  const freeBytes = maxBytes - FRAME_BYTES - jsonBytes(files);
  const { text, truncated } = stdout.within(freeBytes - maxBytes / 16);
  if (text.includes('\ufffd')) note('stdout has invalid UTF-8, shown as U+FFFD');
  const texts = { stdout: text, stdoutTruncated: truncated, stderr: stderr.within(freeBytes - jsonBytes(text)).text };
  const output = { exitCode: end?.exitCode ?? KILLED, ...texts, durationMs, files };
  return { output, ranOutOfMemory: end?.ranOutOfMemory ?? false, error };
}

export function jsonBytes(value: unknown): number {
  return Buffer.byteLength(JSON.stringify(value));
}

/**
 * Returns how far the wall clock is ahead of a clock that stops while the host sleeps. The difference changes only if
 * the host sleeps or its wall clock is set.
 */
function wallLeadMs(): number {
  return Date.now() - awakeClock.now();
}

/**
 * Polls the container's disk use, because engines enforce a size limit on only a few file systems. Rejects when the
 * limit is exceeded or `signal` aborts.
 */
async function watchDisk(check: (signal: AbortSignal) => Promise<void>, signal: AbortSignal): Promise<never> {
  const { factor, minMs, maxMs } = DISK_REST;
  // Base the wait on the faster of the last two checks, because a single slow check means that the container engine was
  // busy, not that the container has many files.
  for (let tookMs = 0, beforeMs = 0; ; ) {
    await sleep(Math.min(maxMs, Math.max(minMs, factor * Math.min(tookMs, beforeMs))), undefined, { signal });
    const from = performance.now();
    await check(signal).catch((error: TaskError) => {
      // Ignore other errors: the container may not exist yet, and the run itself notices a lost engine.
      if (error.code === 'disk_full') throw error;
    });
    [beforeMs, tookMs] = [tookMs, performance.now() - from];
  }
}

/** Reads the job's output files. One that does not fit is an error, because a truncated file gives wrong metrics. */
async function readFiles(
  { engine }: ReadyHost,
  name: string,
  { job, workingDir, maxBytes }: IterationPlan,
  note: (line: string) => void,
  signal: AbortSignal,
): Promise<BenchmarkIteration['files']> {
  const files: BenchmarkIteration['files'][number][] = [];
  let freeBytes = Math.floor((maxBytes * 7) / 8) - FRAME_BYTES;
  for (const path of new Set(job.files)) {
    const wanted = { path: posix.resolve('/', workingDir, path), maxBytes: job.sizesOnly ? -1 : freeBytes };
    const found = await readContainerFile(engine, name, wanted, signal).catch((cause: Error) => {
      if (cause instanceof TaskError) throw cause;
      throw new TaskError('output_unreadable', `the output file ${path} cannot be read: ${cause.message}`, { cause });
    });
    if (found === undefined) {
      note(`the output file ${path} is missing, or is not a regular file`);
      continue;
    }
    const { bytes, content } = found;
    const file = { path, bytes, ...(content && { text: content.toString() }) };
    if (jsonBytes(file) > freeBytes || (content === undefined && !job.sizesOnly))
      throw new TaskError(
        'output_too_large',
        `the output file ${path} has ${bytes} bytes, and the result has room for ${freeBytes} bytes of JSON`,
      );
    if (content && !isUtf8(content)) note(`${path} has invalid UTF-8, shown as U+FFFD`);
    freeBytes -= jsonBytes(file) + 1;
    files.push(file);
  }
  return files;
}
