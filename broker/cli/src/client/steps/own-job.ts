/**
 * Enqueues and awaits the one job that a command stands for, as `run` and `submit --step` do. Ending the command
 * cancels the job. Inside another job it is a step, for which the broker may return the job of an earlier attempt.
 */
import type { BrokerClient, EnqueueRequest, JobHandle, OutcomeError } from '@reelhost/sdk';
import { ExitCode } from '../../exit-codes.js';
import type { ProgressLine } from '../../terminal/progress-line.js';
import { printNotice } from '../../terminal/terminal.js';
import { interruptSignal } from '../caller/interrupt-signal.js';
import { enqueueJob, isRefusal } from '../jobs/unconfirmed-job.js';
import { awaitJobs } from '../progress/job-wait.js';
import { prepareRedirects } from './step-redirects.js';
import { type Step, stepFailure, stoppedStepCode, warnIfStale } from './step-request.js';
import { StepSignals } from './step-signals.js';

export interface OwnJob {
  readonly handle: JobHandle;
  /** Whether the job was submitted by an earlier attempt of the parent. */
  readonly isRecorded?: boolean;
  /** The handlers that cancel a step on a signal, until {@link awaitOwnJob} has seen it end. Undefined outside a job. */
  readonly signals?: StepSignals | undefined;
}

export interface OwnWait {
  /** The wait ends when this promise settles. */
  readonly ended: Promise<unknown>;
  /** Shows the job's progress, outside a job. */
  readonly line?: ProgressLine | undefined;
  /** Whether the job is cancelled even when the system shuts down. */
  readonly abortsAtShutdown?: boolean;
  /** Receives the signal of Ctrl-C when the wait begins. The function that it returns is called at the wait's end. */
  readonly during?: (interrupt: AbortSignal) => () => void;
}

/**
 * @param discardOrder removes the order of `request.id`. It is called if the broker makes no job with that id.
 * @throws BrokerError, CommandError
 */
export async function enqueueOwnJob(
  client: BrokerClient,
  request: EnqueueRequest & { readonly id: string },
  discardOrder?: () => void,
): Promise<OwnJob> {
  const { parent, step = '' } = request;
  const followRedirects = parent === undefined ? undefined : await prepareRedirects(client, parent, step);
  const signals = parent === undefined ? undefined : new StepSignals(client);
  try {
    signals?.cover(request.id);
    const handle = await enqueueJob(client, request);
    signals?.follow(handle);
    const isRecorded = handle.jobId !== request.id;
    if (isRecorded) {
      discardOrder?.();
      await warnIfStale(client, handle.jobId);
    }
    await followRedirects?.(handle, isRecorded);
    return { handle, isRecorded, signals };
  } catch (error) {
    if (isRefusal(error)) discardOrder?.();
    await signals?.release(error);
    throw error;
  }
}

/** @returns whether the command was interrupted, as by Ctrl-C, and so has cancelled the job */
export async function awaitOwnJob(client: BrokerClient, job: OwnJob, wait: OwnWait): Promise<boolean> {
  const { handle, signals } = job;
  const { ended, line, abortsAtShutdown = false } = wait;
  if (signals !== undefined) return ended.finally(() => signals.release()).then(() => false);
  const interrupt = interruptSignal({ until: ended, abortsAtShutdown });
  line?.show(undefined, undefined);
  await awaitJobs(client, {
    jobs: [handle],
    ended,
    interrupt,
    cancels: true,
    line,
    show: ({ stage, percent, detail, ...fields }) => line?.show(percent, detail, stage, fields),
  }).finally(wait.during?.(interrupt));
  return interrupt.aborted;
}

/** Names a step that has not succeeded. @returns the exit code for such a job, which is `ownCode` if it has one */
export function endWithFailure(
  step: Step | undefined,
  { isRecorded }: OwnJob,
  error: OutcomeError,
  ownCode: number | null,
): number {
  if (step !== undefined) printNotice(stepFailure(step, error));
  return (isRecorded && stoppedStepCode(error)) || ownCode || ExitCode.unexpected;
}
