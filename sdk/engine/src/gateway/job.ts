/**
 * Creates, reads and ends a job of the gateway. The gateway finds an existing job by its key, so a repeated request
 * never creates a second one.
 */
import { createHash } from 'node:crypto';
import { Cancelled, Refused } from '../errors.js';
import { type Answer, type GatewayApi, type Json, messageOf, type RetryOptions } from './gateway-api.js';

/** Whose computers do the work: an organisation's own ones, or the gateway's pool. */
export type Target = 'OrgRunner' | 'CloudPool';

/** The parameters of a request to create a job. */
export interface JobOrder {
  readonly jobType: 'video.compile' | 'video.analyze.extract' | 'remotion.workspace-session';
  readonly executionId: string;
  readonly stepId: string;
  readonly orgId: string;
  readonly target: Target;
  readonly timeoutSec: number;
  readonly maxOutputBytes: number;
  /** Default: the gateway's. */
  readonly idleTimeoutSec?: number | undefined;
  readonly spec: Json;
  readonly requires: Json;
  readonly name?: string | undefined;
  /** Replaces `name` in the gateway's lists, and does not reach a runner. */
  readonly title?: string | undefined;
  /** Links the attempts of one local job, and does not reach a runner. */
  readonly jobKey?: string | undefined;
  readonly priority?: number;
  readonly abandonAfterSec?: number | undefined;
  readonly avoidRunners?: readonly string[];
}

/** A running job with its session. */
export interface OpenJob {
  readonly jobId: string;
  readonly sessionId: string;
  readonly runnerId: string | undefined;
  readonly runnerName?: string;
}

/** The job has lost its runner. The session catches this error and continues on another runner. */
export class JobLost extends Error {
  override readonly name = 'JobLost';
}

/** The gateway has ended the job because it received no request or keepalive for it for too long. */
export class JobAbandoned extends JobLost {}

/** The job was handed back, because the owner of its host wants the host for other use. */
export class JobHandedBack extends JobLost {}

/** Why a job failed, for the gateway's history. */
export interface Failure {
  readonly class: 'input' | 'runner';
  readonly code: string;
  readonly message: string;
  readonly op?: string | undefined;
}

const MAX_TEXT_LENGTH = 256;
const MAX_MESSAGE_LENGTH = 1_000;

/**
 * Creates the job, or finds it again. Returns `ended`, the job, if it has ended or is being cancelled.
 * @throws Refused, GatewayAway
 */
export async function createJob(
  api: GatewayApi,
  order: JobOrder,
  purpose: string,
  retryOptions: RetryOptions,
): Promise<{ readonly id: string; readonly isNew: boolean; readonly ended?: Json }> {
  const { maxOutputBytes, idleTimeoutSec, ...rest } = order;
  const key = createHash('sha256').update(`${order.executionId}|${order.stepId}|0|${purpose}`).digest('hex');
  const body = { ...rest, iteration: 0, purpose, idempotencyKey: key, limits: { maxOutputBytes, idleTimeoutSec } };
  const evictWhenSilent = order.abandonAfterSec === undefined;
  const answer = await api.call('POST', '/jobs', { ...body, evictWhenSilent }, retryOptions);
  if (answer.status >= 300) throw new Refused(`the gateway refuses the job: ${messageOf(answer)}`);
  const { id, state, cancel, created } = answer.body;
  if (isOver(answer.body) || cancel != null) return { id: String(id), isNew: false, ended: answer.body };
  // A gateway that implements only ReelBolt's specification sends no `created`. A job that is not running then counts
  // as new, because it has received no op.
  return { id: String(id), isNew: answer.status === 201 || (created ?? state !== 'Running') === true };
}

/** Reads a job. @throws Refused if it does not exist */
export async function readJob(
  api: GatewayApi,
  jobId: string,
  retryOptions: RetryOptions,
  waitSec = 0,
  until: 'started' | 'finished' = 'finished',
): Promise<Json> {
  const wait = waitSec === 0 ? '' : `?wait=${waitSec}s&until=${until}`;
  const answer: Answer = await api.call('GET', `/jobs/${jobId}${wait}`, undefined, retryOptions);
  if (answer.status !== 200) throw new Refused(`the job is gone: ${messageOf(answer)}`);
  return answer.body;
}

/** Whether the job has reached one of its last states. */
export function isOver({ state }: Json): boolean {
  return ['Succeeded', 'Failed', 'Cancelled', 'Expired'].includes(String(state));
}

/** Whether a caller of the gateway's API has cancelled the job, and not the gateway itself. It may still be stopping. */
export function isCancelledByCaller({ cancel }: Json): boolean {
  const { why } = (cancel ?? {}) as Json;
  return why === 'cancelled' || why === 'execution_ended';
}

export function operatorCancel(): Cancelled {
  return new Cancelled("the gateway's operator has cancelled the job", { byOperator: true });
}

/** Returns JobLost if the work of an ended job may continue elsewhere, or Cancelled if somebody stopped it. */
export function whyOver({ state, cancel, error }: Json): JobLost | Cancelled {
  const { why, reason } = (cancel ?? {}) as Json;
  if (isCancelledByCaller({ cancel })) return operatorCancel();
  const { code, message, class: whose } = (error ?? {}) as Json;
  if (state === 'Expired') return new JobLost(String(message ?? 'its lease has ended'));
  // ReelBolt's protocol lacks the code `handed_back`, so a runner may hand a job back as `shutting_down`.
  const isHandedBack = code === 'handed_back' || code === 'shutting_down';
  if (state === 'Failed' && isHandedBack) return new JobHandedBack(String(message));
  if (state === 'Failed' && whose !== 'input') return new JobLost(String(message ?? 'the runner gave up'));
  // The gateway ends an idle session to free its slot. Nobody asked to stop the work, so it may continue.
  if (why === 'idle_timeout') return new JobLost('it was idle for too long');
  if (why === 'abandoned') return new JobAbandoned('the gateway did not hear from this program for too long');
  return new Cancelled(`the work was stopped: ${String(why ?? reason ?? message ?? 'its session was closed')}`);
}

/** Cancels a job. @returns the gateway's reply, or undefined if there was none */
export async function cancelJob(
  api: GatewayApi,
  jobId: string,
  retryOptions: RetryOptions,
  by: 'sender' | 'timeout' = 'sender',
): Promise<Json | undefined> {
  return (await api.call('DELETE', `/jobs/${jobId}?by=${by}`, undefined, retryOptions).catch(() => undefined))?.body;
}

/** Ends a job as failed. If the gateway rejects that request or lacks the route, the job is cancelled instead. */
export async function failJob(
  api: GatewayApi,
  jobId: string,
  failure: Failure,
  retryOptions: RetryOptions,
): Promise<Json | undefined> {
  const body = { ...failure, code: oneLine(failure.code), message: oneLine(failure.message, MAX_MESSAGE_LENGTH) };
  const answer = await api.call('POST', `/jobs/${jobId}/fail`, body, retryOptions).catch(() => undefined);
  return answer !== undefined && answer.status >= 300 ? await cancelJob(api, jobId, retryOptions) : answer?.body;
}

/** Shortens a text and replaces its control characters, so that the gateway accepts it. */
export function oneLine(text: string, length: number = MAX_TEXT_LENGTH): string {
  return text.slice(0, length).replace(/[\p{Cc}\p{Cs}]/gu, ' ') || '-';
}
