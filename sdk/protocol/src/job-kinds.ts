/**
 * Identifies reelhost's own clients and their jobs by their names and labels. The broker's core and the CLI use this
 * file, so that they name no client themselves. See "Reserved names" in docs/reference/local-protocol.md.
 */
import { hasCommandOrder } from './order-ids.js';

/** The task of `reelhost run`. It is not of the form `reelbolt.<job type>.v1`, so no bridge enqueues it. */
export const LOCAL_RUN_TASK = 'reelhost.run.v1';
/**
 * The task that checks a benchmark against this host and caches its image. It needs no resource and may be repeated. It
 * is separate from the benchmark's own task, because the token for pulling the image can expire while the benchmark
 * waits for the host.
 */
export const PREPARE_TASK = 'reelhost.benchmark.prepare.v1';
/**
 * The task that runs a benchmark's iterations, after preparing it if necessary. Enqueue it as an exclusive job without
 * retries.
 */
export const BENCHMARK_TASK = 'reelhost.benchmark.run.v1';

/** The prefix of the ops that run offered tasks. For example, the op `task.ocr` runs the task `ocr`. */
export const TASK_OP_PREFIX = 'task.';
/**
 * A task that is registered only for its attribute `offers`, and never runs a job. The attribute lists the `OfferState`
 * of each task that the host offers.
 */
export const OFFERS_TASK = 'reelhost.offers.v1';

const BENCHER_QUEUE = 'bencher';

/**
 * Who submitted a job. `schedule` means a schedule that the CLI declared. The jobs of a schedule that another program
 * declared count as that program's.
 */
export type Submitter = 'cli' | 'watch' | 'schedule' | 'bridge' | 'program';

/** Identifies a client by the `software` of its `hello`. The result grants no rights. */
export function submitterOf(software: string | null): Submitter {
  if (software === null) return 'program';
  if (software === 'reelhost watch') return 'watch';
  if (software === 'reelhost run' || software === 'reelhost jobs') return 'cli';
  return software.startsWith('reelhost-bridge/') ? 'bridge' : 'program';
}

/** Whether the `software` of a `hello` names one of reelhost's commands, bridges or executors. */
export function isOwnSoftware(software: string | null): boolean {
  return /^reelhost( |-bridge\/|-executor-)/.test(software ?? '');
}

/**
 * Returns who counts as the submitter of a schedule's jobs, from the `software` of the client that declared the
 * schedule.
 */
export function scheduleSubmitterOf(software: string | null): Submitter {
  const declarer = submitterOf(software);
  return declarer === 'cli' ? 'schedule' : declarer;
}

/** Infers the submitter of a job that has none recorded. Before 0.5.0, an order or a `cwd` marked the CLI's jobs. */
export function assumedSubmitter(jobId: string, task: string, cwd: string | null): Submitter {
  return hasCommandOrder(jobId) || task === LOCAL_RUN_TASK || cwd !== null ? 'cli' : 'program';
}

/** Whether a job is a Bencher runner's. The task is checked too, because any client may use the queue's name. */
export function isBencherJob(task: string, queue: string): boolean {
  return queue === BENCHER_QUEUE && (task === BENCHMARK_TASK || task === PREPARE_TASK);
}

/** Whether a remote server may still ask for a job's result. Only retention may remove such a job. */
export function isRemoteWork(task: string, queue: string, sessionId: string | null): boolean {
  return sessionId !== null || isBencherJob(task, queue);
}

/**
 * Whether the client that opened a session with these labels never writes to a staged file, so that cached sources can
 * be pinned safely. Only the bridge guarantees that.
 */
export function leavesSourcesUnchanged(labels: Readonly<Record<string, unknown>>): boolean {
  return labels['remote'] === 'gateway';
}

/**
 * Whether a task's attributes report a fault. Without a container engine, the Remotion executor keeps its task
 * registered and gives the reason as an attribute.
 */
export function attributesShowFault(attributes: object): boolean {
  return 'containerReason' in attributes;
}

/**
 * Whether a cancelled job's error marks it as an interrupted step, whose work a later attempt may continue. A step is
 * interrupted if its parent job has stopped it, has timed out, or has ended its attempt without being cancelled.
 */
export function isInterruptedStep(
  error: { readonly type?: string; readonly details?: unknown } | null | undefined,
): boolean {
  return error?.type === 'cancelled' && (error.details as { interrupted?: unknown } | undefined)?.interrupted === true;
}

/** Whether a job's error says that the operator of the fleet to which the job was sent has cancelled it. */
export function isOperatorCancel(
  error: { readonly type?: string; readonly details?: unknown } | null | undefined,
): boolean {
  return error?.type === 'cancelled' && (error.details as { byOperator?: unknown } | undefined)?.byOperator === true;
}
