/**
 * The names and labels by which reelhost's own clients are told apart. The broker's core and the CLI ask here, and name
 * no client themselves. docs/reference/local-protocol.md, Reserved names.
 */
import { hasCommandOrder } from './order-ids.js';

/** The task of `reelhost run`. It is not of the form `reelbolt.<job type>.v1`, so no bridge enqueues it. */
export const LOCAL_RUN_TASK = 'reelhost.run.v1';
/**
 * Checks a benchmark against this host and caches its image. It needs no resource and may be repeated. It is a task of
 * its own because a pull token can expire while the benchmark waits for the host.
 */
export const PREPARE_TASK = 'reelhost.benchmark.prepare.v1';
/** Runs the iterations, after preparing if necessary. Enqueue it for the whole host, without retries. */
export const BENCHMARK_TASK = 'reelhost.benchmark.run.v1';

/** The op `task.ocr` runs the offered task `ocr`. */
export const TASK_OP_PREFIX = 'task.';
/** A task without jobs. Its attribute `offers` lists the `OfferState` of each task that the host offers. */
export const OFFERS_TASK = 'reelhost.offers.v1';

const BENCHER_QUEUE = 'bencher';

/** `schedule` is one that the CLI has declared. The jobs of a program's schedule are that program's. */
export type Submitter = 'cli' | 'watch' | 'schedule' | 'bridge' | 'program';

/** Who a connection is, by the `software` of its `hello`. It grants no rights. */
export function submitterOf(software: string | null): Submitter {
  if (software === null) return 'program';
  if (software === 'reelhost watch') return 'watch';
  if (software === 'reelhost run' || software === 'reelhost jobs') return 'cli';
  return software.startsWith('reelhost-bridge/') ? 'bridge' : 'program';
}

/** The submitter of the jobs of a schedule that this connection declares. */
export function scheduleSubmitterOf(software: string | null): Submitter {
  const declarer = submitterOf(software);
  return declarer === 'cli' ? 'schedule' : declarer;
}

/** For a job without a recorded submitter. Before 0.5.0 an order or a `cwd` made a job the CLI's. */
export function assumedSubmitter(jobId: string, task: string, cwd: string | null): Submitter {
  return hasCommandOrder(jobId) || task === LOCAL_RUN_TASK || cwd !== null ? 'cli' : 'program';
}

/** Anybody may use a queue of that name for other tasks. */
export function isBencherJob(task: string, queue: string): boolean {
  return queue === BENCHER_QUEUE && (task === BENCHMARK_TASK || task === PREPARE_TASK);
}

/** Whether a remote server may still ask for a job's result, so that only retention removes it. */
export function isRemoteWork(task: string, queue: string, sessionId: string | null): boolean {
  return sessionId !== null || isBencherJob(task, queue);
}

/** Whether the opener of a session with these labels never writes to a staged file. Only the bridge promises that. */
export function leavesSourcesUnchanged(labels: Readonly<Record<string, unknown>>): boolean {
  return labels['remote'] === 'gateway';
}

/** The Remotion executor keeps its task without a container engine, and gives the reason as an attribute. */
export function attributesShowFault(attributes: object): boolean {
  return 'containerReason' in attributes;
}

/** Whether the error of a cancelled job says that nobody cancelled it: it has ended with its parent's attempt. */
export function isInterruptedStep(
  error: { readonly type?: string; readonly details?: unknown } | null | undefined,
): boolean {
  return error?.type === 'cancelled' && (error.details as { interrupted?: unknown } | undefined)?.interrupted === true;
}
