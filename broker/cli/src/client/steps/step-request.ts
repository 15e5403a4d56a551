/**
 * Requests steps and reports their errors, for `submit --step` and `run --step`. Outside a job, a step is an ordinary
 * job that the command waits for.
 */

import { createHash, randomBytes } from 'node:crypto';
import { fullDiskCode, isInterruptedStep, MAX_STEP_NAME_BYTES } from '@reelhost/protocol/internal';
import { type BrokerClient, BrokerError, type EnqueueRequest, type OutcomeError } from '@reelhost/sdk';
import type { PathOptions } from '../../config/paths.js';
import { byWhom } from '../../core/canceller.js';
import { CommandError, ExitCode } from '../../exit-codes.js';
import { printOrReport } from '../../terminal/standard-output.js';
import { printNotice } from '../../terminal/terminal.js';
import { enclosingJob, withJobHost } from '../caller/enclosing-job.js';
import { awaitHost } from '../connect/await-host.js';
import { inspect } from '../connect/connection.js';
import type { StepWork } from './step-change.js';
import { afreshAdvice, staleWarning } from './step-replays.js';

export interface Step {
  readonly name: string;
  /** The id of the enclosing job. Undefined outside a job. */
  readonly parent: string | undefined;
}

type StepFlag = { readonly step?: string | undefined };

const TIMEOUT_EXIT_CODE = 124;

/**
 * The advice to append to the broker's message, by the reason of `step_rejected`. The messages for other reasons
 * already say what to do.
 */
const ADVICE: Readonly<Record<string, string>> = {
  changed: 'restore them or rename the step',
  parent: 'let the script wait for its steps, or unset REELHOST_JOB_ID for an independent job',
  limit: 'use fewer steps, or raise that limit in [broker] args',
  owner_only: 'run the script as that user, or use --wait in place of --step',
};

/**
 * Returns the advice to run all steps again, for a step that cannot be replayed. The advice names the outermost job,
 * because `rerun` does not accept a step.
 */
export async function startAfresh(client: BrokerClient, parent: string): Promise<string> {
  // If the query fails, fall back to the parent's id. Should the parent itself be a step, `rerun` refuses it and prints
  // the right id.
  const answer = await inspect(client, 'job', { id: parent }).catch(() => undefined);
  return afreshAdvice(answer?.data.root ?? parent);
}

/** Warns on standard error if a step before this replayed one has run again. */
export async function warnIfStale(client: BrokerClient, jobId: string): Promise<void> {
  // Ignore errors, because a broker that has just stopped must not fail the step. `jobs ID` shows the warning too.
  const answer = await inspect(client, 'job', { id: jobId }).catch(() => undefined);
  const warning = answer && staleWarning(answer.data);
  if (warning !== undefined) printNotice(`reelhost: ${warning}`);
}

/**
 * Returns 124 if `error` is the replay of a step that its script had stopped, or else undefined. Such a step has no
 * exit code of its own. 124 is that of the `timeout` program, which is how scripts usually stop a step.
 */
export function stoppedStepCode(error: OutcomeError): number | undefined {
  return isInterruptedStep(error) ? TIMEOUT_EXIT_CODE : undefined;
}

/**
 * Returns the step that `--step` names, or undefined without that flag.
 * @throws CommandError for a name that is too long. Inside a job, {@link openJobHost} throws it instead.
 */
export function stepOf({ step }: StepFlag): Step | undefined {
  const parent = enclosingJob();
  const error = parent === undefined ? longNameError({ step }) : undefined;
  if (error !== undefined) throw error;
  return step === undefined ? undefined : { name: step, parent };
}

/**
 * Connects to the enclosing job's host. It waits through a restart of the broker, but starts no host, because a job
 * cannot outlive its host.
 * @throws CommandError, also for a step whose name is too long, after reporting it as missing
 */
export async function openJobHost(options: PathOptions & StepFlag): Promise<BrokerClient> {
  const client = await awaitHost({ ...withJobHost(options), wait: true, ownsSteps: true }, 'run');
  const error = longNameError(options);
  if (error === undefined) return client;
  await client.cancel(randomBytes(16).toString('hex'), { undelivered: true }).catch(() => undefined);
  await client.close();
  throw error;
}

function longNameError({ step = '' }: StepFlag): CommandError | undefined {
  const bytes = Buffer.byteLength(step);
  if (bytes <= MAX_STEP_NAME_BYTES) return undefined;
  return new CommandError(
    ExitCode.usage,
    `the name of --step has ${bytes} bytes; shorten it to ${MAX_STEP_NAME_BYTES}`,
  );
}

/**
 * Returns the step's options for `enqueue`. `work` holds whatever decides the step's result besides its task and
 * arguments. It must be the same in each attempt of the parent job, so it must not include the inherited environment or
 * an id.
 */
export function stepTerms(step: Step, work: unknown): Pick<EnqueueRequest, 'parent' | 'step' | 'fingerprint'> {
  const { name, parent } = step;
  if (parent === undefined) return {};
  const text = JSON.stringify([name, work]);
  return { parent, step: name, fingerprint: createHash('sha256').update(text).digest('hex') };
}

/**
 * Reports to the broker that a script did not get a step's output, so that the script cannot succeed by ignoring this
 * command's exit code. If the step has no job, omit `jobId`, and a random id is sent. The broker then still records the
 * report, but replies with an error, which is ignored.
 */
export async function reportUndelivered(
  client: BrokerClient,
  { name, parent }: Step,
  jobId = randomBytes(16).toString('hex'),
): Promise<void> {
  if (parent !== undefined) await client.cancel(jobId, { undelivered: true, step: name }).catch(() => undefined);
}

/** Prints a job's result. A step whose result cannot be written is reported as undelivered. */
export async function deliverResult(
  client: BrokerClient,
  step: Step | undefined,
  jobId: string,
  print: () => void,
): Promise<void> {
  if (step === undefined) print();
  else await printOrReport(print, () => reportUndelivered(client, step, jobId));
}

/** Calls {@link reportUndelivered} if `error` means that the host could not store the step, as on a full disk. */
export async function reportIfUnstored(client: BrokerClient, step: Step | undefined, error: unknown): Promise<void> {
  if (step !== undefined && isStorageFault(error)) await reportUndelivered(client, step);
}

/** The disk is full, the broker cannot write its journal, or the request is too large to be sent. */
function isStorageFault(error: unknown): boolean {
  if (error instanceof BrokerError)
    return ['disk_full', 'frame_too_large'].includes(error.code) || error.details.reason === 'journal_error';
  if (error instanceof CommandError) return isStorageFault(error.cause);
  return fullDiskCode(error) !== undefined;
}

/** Converts the broker's refusal of a step to a `CommandError` with advice. Any other error is returned unchanged. */
export async function asStepError(
  client: BrokerClient,
  step: Step | undefined,
  work: StepWork,
  error: unknown,
): Promise<unknown> {
  if (step?.parent === undefined || !(error instanceof BrokerError) || error.code !== 'step_rejected') return error;
  let message = naming(step, 'was refused', error.message);
  if (error.details.reason === 'changed') {
    const { describeChange } = await import('./step-change.js');
    // Ignore errors in finding the difference, so that they do not hide the refusal itself.
    const change = await describeChange(client, step.parent, step.name, work).catch(() => undefined);
    message += change === undefined ? '; its folder, --env and --stdin count too' : `: ${change}`;
  }
  const advice = ADVICE[error.details.reason ?? ''];
  if (advice !== undefined) message += `; ${advice}`;
  if (error.details.reason === 'changed') message += `; ${await startAfresh(client, step.parent)}`;
  return new CommandError(ExitCode.usage, message, { cause: error });
}

/**
 * Returns the last line to print for a step that has not succeeded. If the script exits right afterwards, this line
 * becomes the error of the script's job.
 */
export function stepFailure(step: Step, error: OutcomeError): string {
  const { type, message } = error;
  if (type === 'cancelled') return `reelhost: step "${step.name}" is cancelled${byWhom(error)}`;
  const advice =
    type === 'deadlock' ? '; give the script all resources of its steps or none, and a task of its own' : '';
  return `reelhost: ${naming(step, 'failed', message).replace(/\s+/g, ' ')}${advice}`;
}

function naming({ name }: Step, verb: string, message: string): string {
  const title = `step "${name}"`;
  return message.startsWith(title) ? message : `${title} ${verb}: ${message}`;
}
