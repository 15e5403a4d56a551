/** What the list of jobs and the view of one job share. */

import type { JobEntry, JobState, OpEntry } from '../client/history.js';
import { ID_SHOWN } from '../client/job-ids.js';
import { type Waiting, waitText } from '../client/waiting.js';
import { formatDuration } from '../terminal/amounts.js';
import { progressText } from '../terminal/progress-text.js';
import { cut } from '../terminal/table.js';
import type { Colors } from '../terminal/terminal.js';
import { withShortIds } from '../terminal/wait-reasons.js';

export const NO_HOST = 'No host runs now. What waits goes on with your next "run" or "submit", or with: reelhost up';
/** Where a terminal does not tell its width. */
const COLUMNS = 80;
const FOR_HOST: Waiting = { reason: 'no_host', message: 'a host to run', until: null };

/** Without a host nothing runs, although the journal says so. */
export function withoutHost(job: JobEntry): JobEntry {
  const ops = job.ops.map((op): OpEntry => {
    const holds = op.endedAt !== null || ['time', 'dependency'].includes(op.waiting?.reason ?? '');
    return holds ? op : { ...op, state: 'waiting', waiting: FOR_HOST };
  });
  return { ...job, state: job.state === 'running' ? 'waiting' : job.state, ops };
}

/** The state, with what it waits for, how far it is, or why it failed. */
export function stateText({ state, reason, errorType = '', progress, waiting, skipped }: OpEntry): string {
  if (skipped) return 'done: skipped';
  if (state === 'waiting' && waiting) return waitText(waiting);
  if (state === 'running' && progress !== null) return `running: ${progressText(progress)}`;
  // The message of an exception, such as Python's KeyError, may say little without its class.
  const kind = /^[A-Z]/.test(errorType) && !reason?.startsWith(errorType) ? `${errorType}: ` : '';
  return reason === null ? state : `${state}: ${kind}${withShortIds(reason)}`;
}

/** Without the time that it waited for others. */
export function tookText({ state, createdAt, startedAt, endedAt }: JobEntry | OpEntry): string {
  if (endedAt === null || (startedAt === null && state !== 'done')) return '';
  return formatDuration(Date.parse(endedAt) - Date.parse(startedAt ?? createdAt));
}

/** Infinite off a terminal. */
export function lineWidth(): number {
  return process.stdout.isTTY ? process.stdout.columns || COLUMNS : Number.POSITIVE_INFINITY;
}

/** The result takes what is left of the line. Without a terminal it is whole. */
export function withResult(
  line: string,
  { state }: { readonly state: JobState },
  result: string,
  colors: Colors,
): string {
  const room = lineWidth() - line.length;
  return `${line}${paint(state, colors)(cut(result.replace(/\s+/g, ' '), Math.max(room, ID_SHOWN)))}`;
}

export function paint(state: JobState, colors: Colors): (text: string) => string {
  if (state === 'failed') return colors.red;
  return state === 'done' ? colors.green : colors.yellow;
}
