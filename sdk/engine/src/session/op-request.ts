/** Sends one op to the gateway, and reports its progress until the runner has answered. */

import { Cancelled, Refused } from '../errors.js';
import { type Json, messageOf, type RetryOptions, sleep } from '../gateway/gateway-api.js';
import { isCancelledByCaller, isOver, type OpenJob, readJob, whyOver } from '../gateway/job.js';
import type { SessionContext } from './context.js';

export interface OpRequest {
  readonly opId: string;
  readonly op: string;
  readonly args: Json;
  readonly timeoutSec: number;
  readonly label: string;
}

/** Called about once a second while the runner reports that the task cannot start, from the second such report on. */
type OnBlocked = (why: string) => Promise<void>;

export const RETRY_MS = 500;
export const PROGRESS_MS = 1_000;

/**
 * Repeats the request with the same opId until the runner has answered.
 * @throws JobLost, Cancelled, Refused, GatewayAway
 */
export async function requestOp(
  context: SessionContext,
  { jobId, sessionId }: OpenJob,
  { label, ...body }: OpRequest,
  retryOptions: RetryOptions,
  onBlocked?: OnBlocked,
): Promise<Json> {
  const { api, signal } = context;
  const progress = watch(context, jobId, body.opId, label, onBlocked);
  try {
    for (;;) {
      const answer = await api.call('POST', `/sessions/${sessionId}/ops`, body, retryOptions);
      if (answer.status === 200) return answer.body;
      // A 410 may also mean that the runner is briefly disconnected. Only the job's state shows whether it is lost.
      if (answer.status !== 410 && answer.status !== 409) throw new Refused(`${body.op}: ${messageOf(answer)}`);
      const job = await readJob(api, jobId, retryOptions);
      if (isOver(job) || isCancelledByCaller(job)) throw whyOver(job);
      if (answer.body['error'] === 'op_cancelled') throw new Cancelled(`the work was stopped: ${messageOf(answer)}`);
      await sleep(RETRY_MS, signal);
    }
  } finally {
    clearInterval(progress);
  }
}

/** Polls the job's progress once a second while an op runs, if there is a listener. */
function watch(
  { api, signal, onEvent, task }: SessionContext,
  jobId: string,
  opId: string,
  label: string,
  onBlocked: OnBlocked | undefined,
): NodeJS.Timeout | undefined {
  if (onEvent === undefined && onBlocked === undefined) return undefined;
  let last = '';
  let wasBlocked = false;
  const poll = async (): Promise<void> => {
    const { progress } = await readJob(api, jobId, { until: 0, signal });
    const { stage, percent, detail, opId: of } = (progress ?? {}) as Json;
    const now = JSON.stringify(progress);
    if (typeof stage !== 'string' || (of !== undefined && of !== opId)) return;
    // ReelBolt's `progress` has no field for a blocked task, so a fixed suffix of `detail` marks one
    // (remote-protocol.md, "Offered tasks").
    const isBlocked = stage === 'waiting' && task !== undefined && String(detail).endsWith(task.blockedEnding);
    if (isBlocked && wasBlocked)
      onBlocked?.(String(detail).slice(0, -task.blockedEnding.length)).catch(() => undefined);
    wasBlocked = isBlocked;
    if (now === last) return;
    last = now;
    onEvent?.({
      type: 'progress',
      label,
      stage,
      percent: typeof percent === 'number' ? percent : undefined,
      detail: typeof detail === 'string' ? detail : undefined,
    });
  };
  return setInterval(() => void poll().catch(() => undefined), PROGRESS_MS).unref();
}
