/** Formats the texts that the list of jobs and the view of one job share. */

import { outageIn } from '@reelhost/daemon/gateway/gateway-outage';
import { serviceStart } from '../client/caller/own-service.js';
import { hasEndedEarly, isWorking, type JobEntry, type JobState, type OpEntry } from '../client/jobs/history.js';
import { failedRunText } from '../client/jobs/interruption-effects.js';
import { ID_SHOWN, type IdFormat } from '../client/jobs/job-ids.js';
import { stepName } from '../client/jobs/job-names.js';
import { type Waiting, waitText } from '../client/jobs/waiting.js';
import type { PathOptions } from '../config/paths.js';
import { count, formatDuration } from '../terminal/amounts.js';
import { FOR_GATEWAY, progressText } from '../terminal/progress-text.js';
import { cut } from '../terminal/table.js';
import { type Colors, lineWidth, widthOf } from '../terminal/terminal.js';
import { withShortIds } from '../terminal/wait-reasons.js';

const FOR_HOST: Waiting = { reason: 'no_host', message: 'a host to run', until: null };
/** What a job waits for if it was running when its host ended. The next host to start decides whether it runs again. */
const INTERRUPTED: Waiting = { ...FOR_HOST, message: 'a host; it was interrupted' };

/** Returns the notice that is printed below waiting jobs if no host runs. */
export function noHostText(host: PathOptions): string {
  return `No host is running. To start the waiting jobs: ${serviceStart(host) ?? 'reelhost up'}`;
}

/** Shows running jobs and ops as waiting. Without a host nothing runs, even if the journal says otherwise. */
export function withoutHost(job: JobEntry): JobEntry {
  const ops = job.ops.map((op): OpEntry => {
    const holds = op.endedAt !== null || ['time', 'dependency'].includes(op.waiting?.reason ?? '');
    return holds ? op : { ...op, state: 'waiting', waiting: op.state === 'running' ? INTERRUPTED : FOR_HOST };
  });
  return { ...job, state: job.state === 'running' ? 'waiting' : job.state, ops, currentSteps: undefined };
}

/** Describes an op's state, with what it waits for, its progress, or why it failed. */
export function stateText(
  { state, reason, errorType, progress, waiting, skipped }: OpEntry,
  formatId?: IdFormat,
): string {
  if (skipped) return 'done: skipped';
  if (state === 'waiting' && waiting) return waitText(waiting, formatId);
  if (state === 'running' && outageIn(progress) !== undefined) return FOR_GATEWAY;
  if (state === 'running' && progress !== null) return `running: ${progressText(progress)}`;
  return reason === null ? state : `${state}: ${failureText(reason, errorType, formatId)}`;
}

/** Prefixes a reason with its exception class, such as Python's KeyError, because the message alone may say little. */
function failureText(reason: string, errorType = '', formatId?: IdFormat): string {
  const kind = /^[A-Z]/.test(errorType) && !reason.startsWith(errorType) ? `${errorType}: ` : '';
  return `${kind}${withShortIds(reason, formatId)}`;
}

/**
 * Describes a job's failed or current step, such as "step encode: 54 %" or "step encode failed: …". Returns undefined
 * if the job has neither.
 */
export function stepText({ currentSteps = [], failedStep }: JobEntry, formatId?: IdFormat): string | undefined {
  if (failedStep !== undefined)
    return `step ${stepName(failedStep.stepPath)} failed: ${failureText(failedStep.reason, failedStep.errorType, formatId)}`;
  const step = currentSteps.find(isWorking) ?? currentSteps[0];
  if (step === undefined) return undefined;
  const { stepPath, state, progress, waiting } = step;
  const course = waiting ? waitText(waiting, formatId) : progress ? progressText(progress) : state;
  return `step ${stepName(stepPath)}${currentSteps.length > 1 ? ' and others' : ''}: ${course}`;
}

/** Describes the state of a whole job, which may have many ops, as {@link stateText} does for one op. */
export function resultText(job: JobEntry, formatId?: IdFormat): string {
  const { state, reason, ops, failedOps } = job;
  const step = stepText(job, formatId);
  if (step !== undefined && state !== 'waiting') return step;
  if (job.failedRunCode !== undefined) return failedRunText(job.failedRunCode);
  if (hasEndedEarly(job)) return `${state}: ${reason}`;
  const last = ops.at(-1);
  if (last?.state === state && (ops.length === 1 || last.progress || last.waiting)) return stateText(last, formatId);
  const failures = failedOps === 0 ? '' : `, ${failedOps} of ${count(ops.length, 'op')} failed: ${reason ?? ''}`;
  return `${state === 'failed' ? 'ended' : state}${failures}`;
}

/** Formats how long a job or op has run, excluding its wait for the start and any time it was suspended. */
export function tookText(job: JobEntry | OpEntry): string {
  const { state, createdAt, startedAt, endedAt } = job;
  if (state === 'waiting' || (startedAt === null && state !== 'done')) return '';
  const suspendedMs = ('ops' in job ? job.ops : [job]).reduce((sum, op) => sum + (op.suspendedMs ?? 0), 0);
  const end = endedAt === null ? Date.now() : Date.parse(endedAt);
  return formatDuration(end - Date.parse(startedAt ?? createdAt) - suspendedMs);
}

/** Appends the result to a line, and cuts it to fit the terminal. Without a terminal it is not cut. */
export function withResult(
  line: string,
  { state }: { readonly state: JobState },
  result: string,
  colors: Colors,
): string {
  const space = lineWidth() - widthOf(line);
  return `${line}${paint(state, colors)(cut(result.replace(/\s+/g, ' '), Math.max(space, ID_SHOWN)))}`;
}

export function paint(state: JobState, colors: Colors): (text: string) => string {
  if (state === 'failed') return colors.red;
  return state === 'done' ? colors.green : colors.yellow;
}
