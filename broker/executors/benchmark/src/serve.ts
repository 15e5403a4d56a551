/**
 * Offers the benchmark tasks while there is a usable container engine, and reports an executor fault otherwise.
 *
 * The SDK must never stop waiting for a benchmark's handler, because the broker would then free the host while the
 * container still runs, or dispatch the job again. The SDK's grace periods are therefore set to be effectively endless,
 * and on shutdown this file itself stops the benchmark and reports it as failed.
 */
import { once } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import { refused } from '@reelhost/containers/engine';
import { EXECUTOR_FAULT_TASK, type ExecutorFault } from '@reelhost/daemon/host/executor-fault';
import type { Logger } from '@reelhost/daemon/log/daemon-log';
import { ExitCode } from '@reelhost/daemon/process/exit-codes';
import { ownVersion } from '@reelhost/daemon/process/own-version';
import { onStopSignal } from '@reelhost/daemon/process/stop-signals';
import { BENCHMARK_TASK, type BenchmarkResult, PREPARE_TASK } from '@reelhost/daemon/tasks/benchmark';
import { createExecutor, type JsonObject, type TaskContext, TaskError, type TaskHandler } from '@reelhost/sdk';
import { prepare, runBenchmark } from './benchmark.js';
import { HostWatch, type ReadyHost } from './container-host.js';
import { LoadFailed } from './image/load.js';
import type { Options } from './options.js';
import type { Finding } from './trial.js';

/** How long a benchmark may go on after SIGTERM. `reelhost up` passes its `stop_sec`. */
const STOP_GRACE_MS = Number(process.env['REELHOST_STOP_GRACE_MS'] || 5_000);
/**
 * A practically endless grace period of twelve days. It is only half the maximum delay of `setTimeout`, because the SDK
 * adds time to it.
 */
const ENDLESS_MS = 2 ** 30;
/**
 * How long a failed job's outcome is held back after the benchmark task has been withdrawn. The broker reports an
 * outcome at once, but by default a withdrawal up to 250 ms later, and a bridge would claim another job in between.
 */
const WITHDRAWAL_NOTICE_MS = 500;

/** Resolves when a signal has ended the executor. */
export async function serve(options: Options, log: Logger): Promise<void> {
  const executor = createExecutor({
    socketPath: options.socket,
    runtimeId: options['runtime-id'],
    maxConcurrency: 1,
    abortGraceMs: ENDLESS_MS,
    software: `reelhost-executor-benchmark/${ownVersion(import.meta.url)}`,
    keepOutput: false,
    onEvent: (event, fields) => log.debug({ event, ...fields }),
  });
  let running: AbortController | undefined;
  let isPreparing = false;

  const measure = async (host: ReadyHost, args: JsonObject, given: TaskContext): Promise<BenchmarkResult> => {
    running = new AbortController();
    const { jobId, progress, terms } = given;
    const context = { jobId, progress, terms, signal: AbortSignal.any([given.signal, running.signal]) };
    try {
      return await runBenchmark(host, await prepare(args, host, options, context), context);
    } finally {
      running = undefined;
      // End the endless grace period of a stop, or the outcome would wait that long for a broker that is gone.
      if (executor.state === 'stopping')
        setTimeout(() => void executor.stop({ graceMs: 0 }), STOP_GRACE_MS + WITHDRAWAL_NOTICE_MS).unref();
    }
  };

  const prepareAhead = async (host: ReadyHost, args: JsonObject, context: TaskContext): Promise<BenchmarkResult> => {
    isPreparing = true;
    try {
      await prepare(args, host, options, context);
      return { iterations: [] };
    } finally {
      isPreparing = false;
    }
  };

  const offer = (host: ReadyHost | Finding): void => {
    if ('fix' in host) {
      log.warn({ event: 'container.none', reason: sentenceOf(host) }, `no benchmarks: ${sentenceOf(host)}`);
      const fault: ExecutorFault = { code: 'container_unavailable', ...host };
      // Remove the benchmark task before making the other changes. The broker may report only the first change
      // immediately, and a bridge keeps claiming jobs as long as it sees that task.
      executor.removeTask(BENCHMARK_TASK);
      executor.setTask(EXECUTOR_FAULT_TASK, { attributes: fault, handler: () => fault });
      executor.removeTask(PREPARE_TASK);
    } else {
      const facts = { container: host.container, containerMode: host.containerMode, cpus: host.cpus.length };
      log.info({ event: 'benchmark.available', ...facts }, `benchmarks run in ${host.container}`);
      for (const warning of host.warnings) log.warn({ event: 'benchmark.limited' }, sentenceOf(warning));
      executor.removeTask(EXECUTOR_FAULT_TASK);
      executor.setTask(PREPARE_TASK, {
        idempotent: true,
        handler: handlerOf(log, watch, (args, context) => prepareAhead(host, args, context)),
      });
      executor.setTask(BENCHMARK_TASK, {
        // With `outlivesExecutor`, the broker keeps the host reserved after this executor crashes, until the task is
        // registered again. By then the new executor has removed the leftover containers.
        attributes: { ...facts, outlivesExecutor: true },
        handler: handlerOf(log, watch, (args, context) => measure(host, args, context)),
      });
    }
    if (executor.state === 'idle')
      executor.start().then(
        () => log.info({ event: 'executor.ready', concurrency: 1 }),
        () => undefined,
      );
  };

  const endSignals = onStopSignal((signal) => {
    // If the benchmark is already being aborted, another signal exits at once, without reporting the job's outcome. The
    // broker treats that as a crash, and the guard process removes the container.
    if (executor.state === 'stopping' && running?.signal.aborted) process.exit(ExitCode.unexpected);
    log.info({ event: 'executor.stopping', signal });
    const interrupt = (): void =>
      running?.abort(new TaskError('interrupted', 'the host was shut down during the benchmark'));
    setTimeout(interrupt, executor.state === 'stopping' ? 0 : STOP_GRACE_MS).unref();
    // An outcome that is being held back needs a grace period, or the SDK would report its job as interrupted.
    const noticeMs = watch.hasFault ? 2 * WITHDRAWAL_NOTICE_MS : 0;
    // A finished benchmark's result may still wait for the broker. A preparation is simply repeated.
    const resultMs = isPreparing || executor.state === 'stopping' ? 0 : STOP_GRACE_MS;
    void executor.stop({ graceMs: running === undefined ? Math.max(noticeMs, resultMs) : ENDLESS_MS });
  });
  const closed = new AbortController();
  const watch = new HostWatch(options, log, offer, closed.signal);
  const watching = watch.run();
  try {
    await Promise.race([executor.finished, watching]);
  } finally {
    closed.abort();
    await watching;
    endSignals();
  }
}

function sentenceOf({ message, fix }: Finding): string {
  return fix === null ? message : `${message}; ${fix}`;
}

/**
 * Wraps `work` as a task handler. If the container engine may have caused a failure, the handler runs a trial container
 * before it reports the result, so that a broken host gets no second job.
 */
function handlerOf(
  log: Logger,
  watch: HostWatch,
  work: (args: JsonObject, context: TaskContext) => Promise<BenchmarkResult>,
): TaskHandler {
  return async (args, context) => {
    const settled = (failure: BenchmarkResult['failure']): void => {
      const fields = { event: 'benchmark.settled', jobId: context.jobId, task: context.task };
      if (failure === undefined) log.debug(fields);
      else log.warn({ ...fields, code: failure.code }, failure.message);
    };
    const recheck = async (): Promise<void> => {
      const { signal } = context;
      if (!signal.aborted) await Promise.race([watch.recheck(), once(signal, 'abort')]);
      if (watch.hasFault) await sleep(WITHDRAWAL_NOTICE_MS, undefined, { signal }).catch(() => undefined);
    };
    try {
      const result = await work(args, context);
      settled(result.failure);
      // Check the container engine again if a program never started, because Docker reports some failures of its own
      // runtime as a program that cannot be started.
      const neverRan = result.iterations.some(({ exitCode, durationMs }) => exitCode !== 0 && durationMs === 0);
      if (neverRan || result.failure?.code === 'container_unavailable') await recheck();
      return result as unknown as JsonObject;
    } catch (thrown) {
      const error = refused(thrown);
      settled(error as TaskError);
      if (error instanceof LoadFailed || (error as TaskError).code === 'container_unavailable') await recheck();
      throw error;
    }
  };
}
