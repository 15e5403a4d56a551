/** Formats a host's work for `status`: the running jobs with their progress, the waiting jobs and the free capacity. */

import type { BrokerStatus } from '../client/health/broker-status.js';
import { MAX_COUNTED } from '../client/jobs/history.js';
import { continuationLines, describePauseLimits, limitedBy } from '../client/jobs/interruption-effects.js';
import { ID_SHOWN, type IdFormat, shortId } from '../client/jobs/job-ids.js';
import { envNamesOf, markedName, stepName } from '../client/jobs/job-names.js';
import { OWNER_ONLY } from '../client/state-dir/member-view.js';
import { stepText } from '../jobs/job-text.js';
import { count, formatBytes, formatMoment } from '../terminal/amounts.js';
import { cellsOf, padCells } from '../terminal/cells.js';
import { progressBar, progressText } from '../terminal/progress-text.js';
import { cut, shorten } from '../terminal/table.js';
import { type Colors, lineWidth, plain, widthOf } from '../terminal/terminal.js';
import { type ActiveJob, activeJobs } from './active-jobs.js';
import type { HostStatus } from './host-status.js';

const BAR = 12;
const GAP = '  ';
/** A job's name and state are not cut below this width, even if the line then wraps. */
const MIN_WIDTH = 24;
/** Names are padded to this width at most, so that one long name does not widen the other rows. */
const MAX_PADDED_WIDTH = 100;
const STOPPING = 'ended, but its work still holds its slot';
/** The broker's states of a job that is queued and has no executor yet. */
const WAITING_STATES = ['available', 'retryable', 'scheduled'];

/**
 * Formats the running jobs and a summary line, or returns no lines if the broker has not reported its jobs. Without a
 * terminal `columns` is infinite, so that nothing is cut.
 */
export function jobLines(host: HostStatus, colors: Colors, columns = lineWidth()): string[] {
  const { broker, bridge } = host;
  if (broker.activity === null) return [];
  const { failedToday } = broker.activity;
  const lines = runningLines(host, colors, columns);
  const waiting = waitingCount(broker);
  const free = broker.stats?.space?.free_bytes ?? null;
  const isMember = host.warnings.some(({ code }) => code === OWNER_ONLY);
  const idle = isMember ? 'no job of yours is running' : 'no job is running';
  const facts = [
    ...(lines.length === 0 ? [idle] : []),
    ...(waiting === 0 ? [] : [`${count(waiting, 'job')} waiting`]),
    ...(bridge.alive ? [`${bridge.freeSlots} of ${bridge.slots} gateway slots free`] : []),
    ...(free === null ? [] : [`${formatBytes(free)} free`]),
    ...(failedToday === 0 ? [] : [failedText(failedToday)]),
  ].join(' · ');
  const withHint = `  ${facts} (reelhost jobs --failed)`;
  const limits = pauseLimitLines(host).map((line) => colors.yellow(`  ${line}`));
  const summary = failedToday > 0 && withHint.length <= columns ? withHint : `  ${facts}`;
  return ['', ...lines, ...limits, summary];
}

/** How long each of the gateway's jobs can wait for the end of the pause, the most urgent first. */
export function pauseLimitLines({ work, bridge }: HostStatus, formatId: IdFormat = shortId): string[] {
  if (!bridge.alive) return [];
  return limitedBy(work, bridge.jobs).flatMap((job) =>
    [describePauseLimits(job), ...continuationLines(job)].map(
      (line) => `${plain(formatId({ id: job.jobId, from: 'gateway' }))}: ${line}`,
    ),
  );
}

export function waitingCount({ stats }: BrokerStatus): number {
  const all = WAITING_STATES.reduce((sum, state) => sum + (stats?.journal.jobs[state] ?? 0), 0);
  return all - (stats?.waiting_parts ?? 0);
}

export function failedText(failedToday: number): string {
  return `${failedToday}${failedToday < MAX_COUNTED ? '' : '+'} failed today`;
}

function runningLines(host: HostStatus, colors: Colors, columns: number): string[] {
  const stopping = (host.broker.activity?.stopping ?? []).map((job): ActiveJob => {
    if (job.root === undefined) return { ...job, phase: STOPPING };
    return { ...job, id: job.root, name: `step ${stepName(job.stepPath ?? [])}`, phase: STOPPING };
  });
  const rows = [...activeJobs(host), ...stopping].map((job) => {
    const op = job.name === undefined ? job.entry?.ops.at(-1)?.op : undefined;
    const name = markedName({ ...job, what: op ? `${job.what} ${op}` : job.what }, envNamesOf(host.stateDir, job.id));
    return {
      id: shortId(job),
      name: plain(name),
      state: stateOf(job, colors, columns - ID_SHOWN - MIN_WIDTH - 3 * GAP.length),
    };
  });
  const widest = (widths: readonly number[]): number =>
    widths.reduce((maxWidth, width) => Math.max(maxWidth, width), 0);
  const idWidth = widest(rows.map(({ id }) => id.length));
  const space = columns - idWidth - widest(rows.map(({ state }) => widthOf(state))) - 3 * GAP.length;
  const maxWidth = Math.max(MIN_WIDTH, space);
  const names = rows.map(({ name }) => name);
  const short = shorten(names, maxWidth);
  const width = Math.min(widest(names.map(cellsOf)), Number.isFinite(maxWidth) ? maxWidth : MAX_PADDED_WIDTH);
  return rows.map(({ id, name, state }) =>
    ['', id.padEnd(idWidth), padCells(short.get(name) ?? name, width), state].join(GAP),
  );
}

function stateOf({ entry, phase = '' }: ActiveJob, colors: Colors, space: number): string {
  if (entry === undefined) return phase;
  const step = stepText(entry);
  if (step !== undefined) return cut(plain(step), Math.max(MIN_WIDTH, space));
  const progress = entry.ops.at(-1)?.progress ?? null;
  if (progress === null) return `began ${formatMoment(new Date(entry.startedAt ?? entry.createdAt))}`;
  const facts = (width: number): string => cut(plain(progressText(progress)), Math.max(MIN_WIDTH, width));
  if (entry.suspended) return colors.yellow(facts(space));
  if (progress.percent === null) return facts(space);
  return `${colors.green(progressBar(progress.percent, BAR))}${GAP}${facts(space - BAR - GAP.length)}`;
}
