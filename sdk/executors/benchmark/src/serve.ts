/**
 * Offers the tasks while there is a usable engine, and a fault otherwise.
 *
 * The SDK must never give up on a benchmark: the broker would free the host beside a live container, or hand the job
 * out again. So its grace periods are endless, and a shutdown stops the benchmark here and reports it as failed.
 */
import { refused } from '@reelhost/containers/engine';
import type { Logger } from '@reelhost/daemon';
import { BENCHMARK_TASK, type BenchmarkResult, PREPARE_TASK } from '@reelhost/daemon/benchmark';
import { EXECUTOR_FAULT_TASK, type ExecutorFault } from '@reelhost/daemon/executor-fault';
import { ExitCode } from '@reelhost/daemon/exit-codes';
import { ownVersion } from '@reelhost/daemon/own-version';
import { onStopSignal } from '@reelhost/daemon/stop-signals';
import { createExecutor, type JsonObject, type TaskContext, TaskError, type TaskHandler } from '@reelhost/sdk';
import { prepare, runBenchmark } from './benchmark.js';
import { type ReadyHost, watchHost } from './container-host.js';
import type { Options } from './options.js';

/** How long a benchmark may go on after SIGTERM. `reelhost up` passes its `stop_sec`. */
const STOP_GRACE_MS = Number(process.env['REELHOST_STOP_GRACE_MS'] || 5_000);
/** Twelve days, which leaves the SDK room below the longest timer. */
const ENDLESS_MS = 2 ** 30;

/** Resolves when a signal has ended the executor. */
export async function serve(options: Options, log: Logger): Promise<void> {
  const executor = createExecutor({
    socketPath: options.socket,
    runtimeId: options['runtime-id'],
    maxConcurrency: 1,
    abortGraceMs: ENDLESS_MS,
    software: `reelhost-executor-benchmark/${ownVersion(import.meta.url)}`,
    onEvent: (event, fields) => log.debug({ event, ...fields }),
  });
  let running: AbortController | undefined;

  const measure = async (host: ReadyHost, args: JsonObject, given: TaskContext): Promise<BenchmarkResult> => {
    running = new AbortController();
    const { jobId, progress, terms } = given;
    const context = { jobId, progress, terms, signal: AbortSignal.any([given.signal, running.signal]) };
    try {
      return await runBenchmark(host, await prepare(args, host, options, context), context);
    } finally {
      running = undefined;
    }
  };

  const offer = (host: ReadyHost | string): void => {
    if (typeof host === 'string') {
      log.warn({ event: 'container.none', reason: host }, `no benchmarks: ${host}`);
      const fault: ExecutorFault = { code: 'container_unavailable', message: host, fix: null };
      executor.setTask(EXECUTOR_FAULT_TASK, { attributes: fault, handler: () => fault });
      for (const task of [BENCHMARK_TASK, PREPARE_TASK]) executor.removeTask(task);
    } else {
      const facts = { container: host.container, containerMode: host.containerMode, cpus: host.cpus.length };
      log.info({ event: 'benchmark.available', ...facts }, `benchmarks run in ${host.container}`);
      executor.removeTask(EXECUTOR_FAULT_TASK);
      executor.setTask(PREPARE_TASK, {
        idempotent: true,
        handler: logged(log, (args, context) => prepare(args, host, options, context).then(() => ({ iterations: [] }))),
      });
      executor.setTask(BENCHMARK_TASK, {
        // After a crash the broker holds the host until this registration, which follows the removal of leftovers.
        attributes: { ...facts, outlivesExecutor: true },
        handler: logged(log, (args, context) => measure(host, args, context)),
      });
    }
    if (executor.state === 'idle')
      executor.start().then(
        () => log.info({ event: 'executor.ready', concurrency: 1 }),
        () => undefined,
      );
  };

  const endSignals = onStopSignal((signal) => {
    // Without a report this counts as a crash, and the guard removes the container.
    if (executor.state === 'stopping' && running?.signal.aborted) process.exit(ExitCode.unexpected);
    log.info({ event: 'executor.stopping', signal });
    const interrupt = (): void =>
      running?.abort(new TaskError('interrupted', 'the host was shut down during the benchmark'));
    setTimeout(interrupt, executor.state === 'stopping' ? 0 : STOP_GRACE_MS).unref();
    void executor.stop({ graceMs: running === undefined ? 0 : ENDLESS_MS });
  });
  const closed = new AbortController();
  const watching = watchHost(options, log, offer, closed.signal);
  try {
    await Promise.race([executor.finished, watching]);
  } finally {
    closed.abort();
    await watching;
    endSignals();
  }
}

function logged(log: Logger, work: (args: JsonObject, context: TaskContext) => Promise<BenchmarkResult>): TaskHandler {
  return async (args, context) => {
    const settled = (failure: BenchmarkResult['failure']): void => {
      const fields = { event: 'benchmark.settled', jobId: context.jobId, task: context.task };
      if (failure === undefined) log.debug(fields);
      else log.warn({ ...fields, code: failure.code }, failure.message);
    };
    try {
      const result = await work(args, context);
      settled(result.failure);
      return result as unknown as JsonObject;
    } catch (thrown) {
      const error = refused(thrown);
      settled(error as TaskError);
      throw error;
    }
  };
}
