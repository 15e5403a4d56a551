/** The work of a host in a few lines of 80 columns: how far, how long still, what next, is there room. */

import type { BridgeJob } from '@reelhost/daemon/host-files';
import { type JobEntry, MOST_COUNTED } from '../client/history.js';
import { shortId } from '../client/job-ids.js';
import { count, formatBytes, formatMoment } from '../terminal/amounts.js';
import { progressBar, progressText } from '../terminal/progress-text.js';
import type { Colors } from '../terminal/terminal.js';
import type { HostStatus } from './host-status.js';

const HEAD_WIDTH = 36;
const BAR = 12;
/** Jobs that have begun at the broker and have no executor yet, by its states. */
const WAITING = ['available', 'retryable', 'scheduled'];

/** Nothing without a broker. */
export function jobLines({ broker, bridge, bencher }: HostStatus, colors: Colors): string[] {
  if (broker.activity === null) return [];
  const { running, failedToday } = broker.activity;
  const remote = bridge.alive ? bridge.jobs : [];
  const lines = running.flatMap((job) => [
    runningLine(job, colors),
    ...ownerLines(remote.find(({ jobId }) => jobId === job.id)),
  ]);
  const known = new Set(running.map(({ id }) => id));
  for (const job of remote) {
    if (job.ending || known.has(job.jobId)) continue;
    lines.push(`${head({ id: job.jobId }, job.jobType)}between two ops`, ...ownerLines(job));
  }
  for (const { jobId, jobType, op, ending } of bencher.alive ? bencher.jobs : []) {
    if (!ending && op !== 'running') lines.push(`${head({ id: jobId, from: 'bencher' }, jobType)}${op ?? 'waiting'}`);
  }
  const waiting = WAITING.reduce((sum, state) => sum + (broker.stats?.journal.jobs[state] ?? 0), 0);
  const free = broker.stats?.space?.free_bytes ?? null;
  const facts = [
    ...(lines.length === 0 ? ['nothing runs'] : []),
    ...(waiting === 0 ? [] : [`${count(waiting, 'job')} waiting`]),
    ...(bridge.alive ? [`${bridge.freeSlots} of ${bridge.slots} slots free`] : []),
    ...(free === null ? [] : [`${formatBytes(free)} free`]),
    ...(failedToday === 0
      ? []
      : [`${failedToday}${failedToday < MOST_COUNTED ? '' : '+'} failed today (reelhost jobs --failed)`]),
  ];
  return ['', ...lines, `  ${facts.join(' · ')}`];
}

/** The project and workflow of a remote job, if its gateway named them. */
function ownerLines(job: BridgeJob | undefined): string[] {
  const names = [job?.display?.projectName, job?.display?.workflowName].filter(Boolean);
  return names.length === 0 ? [] : [`    ${names.join(' · ')}`];
}

function runningLine({ id, from, what, ops, startedAt, createdAt }: JobEntry, colors: Colors): string {
  const { op = null, progress = null } = ops.at(-1) ?? {};
  const name = op === null ? what : `${what} ${op}`;
  if (progress === null) return `${head({ id, from }, name)}began ${formatMoment(new Date(startedAt ?? createdAt))}`;
  const facts = progressText(progress);
  if (progress.stage === 'paused') return `${head({ id, from }, name)}${colors.yellow(facts)}`;
  return `${head({ id, from }, name)}${colors.green(progressBar(progress.percent, BAR))}  ${facts}`;
}

function head(job: Parameters<typeof shortId>[0], name: string): string {
  const text = `${shortId(job)}  ${name}`;
  return `  ${text.length <= HEAD_WIDTH ? text.padEnd(HEAD_WIDTH) : `${text.slice(0, HEAD_WIDTH - 1)}…`}  `;
}
