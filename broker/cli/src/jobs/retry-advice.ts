/** Advises what to do about a failed job. It suggests `retry` only where that can succeed. */
import { isCommandTask } from '@reelhost/daemon/commands/command-order';
import { LOCAL_RUN_TASK, readLocalOrder } from '@reelhost/daemon/encodes/local-run';
import type { JobEntry } from '../client/jobs/history.js';
import { OWN_SUBMITTERS } from '../client/jobs/job-filter.js';
import type { IdFormat } from '../client/jobs/job-ids.js';
import { fieldsOf, textOf } from '../core/json-fields.js';
import type { JobDetails } from './job-details.js';

/** Matches the ffmpeg validator's rules whose result depends on files or on the host, so that a retry may pass them. */
const CHANGEABLE_RULES =
  /^(?:(?:content|list)\.|path\.(?:kind|symlink|special|hardlink)$|pattern\.folder$|gpu\.(?:off|missing)$|argv\.time$)/;

export function retryAdvice(jobId: string, { task, error }: JobDetails, stateDir: string, formatId: IdFormat): string {
  const id = formatId({ id: jobId });
  const rule = textOf(fieldsOf(error?.['details'])['rule']) ?? '';
  if (error?.['type'] === 'argv_not_allowed' && !CHANGEABLE_RULES.test(rule))
    return `Correct the command of ${id}, and submit it again`;
  if (task === LOCAL_RUN_TASK && !canRetryEncode(stateDir, jobId)) return `${id} cannot be retried; submit it again`;
  if (error?.['type'] !== 'timeout') return `Run it again: reelhost retry ${id}`;
  // Advise a longer timeout, because `retry` keeps the old one, and the job would most likely time out again.
  if (isCommandTask(task) || task === LOCAL_RUN_TASK)
    return `Give it more time: reelhost rerun ${id} --timeout DURATION`;
  return `Submit it with a longer --timeout, or run it again with the same one: reelhost retry ${id}`;
}

/** Returns the advice for a job that has steps, or is a step. */
export function stepAdvice(
  { id, root, failedStep }: JobEntry,
  { submitter = '' }: JobDetails,
  formatId: IdFormat,
): string[] {
  const job = formatId({ id: root ?? id });
  const lines = [`Continue, without the steps that are done: reelhost retry ${job}`];
  if (failedStep !== undefined) lines.unshift(`The failed step's output: reelhost jobs ${formatId(failedStep)} --log`);
  if (root === undefined && OWN_SUBMITTERS.includes(submitter)) lines.push(`Start afresh: reelhost rerun ${job}`);
  return lines;
}

/**
 * Whether an encode can be retried. It must have an order, which does not use standard input or output,
 * because those pipes closed when the `run` command exited.
 */
function canRetryEncode(stateDir: string, jobId: string): boolean {
  const order = readLocalOrder(stateDir, jobId);
  return order !== null && order.pipes === undefined;
}
