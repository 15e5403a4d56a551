/** Renders the daily report as one HTML page, with timelines of the jobs, their durations, and failures by reason. */
import { responsiveLanesSvg, type Span, type Stretch } from '@reelhost/daemon/timeline/timeline-lanes';
import { escapeHtml, legend, timelinePage } from '@reelhost/daemon/timeline/timeline-markup';
import type { JobEntry, OpEntry } from '../client/jobs/history.js';
import { type IdFormat, shortId } from '../client/jobs/job-ids.js';
import { assignLanes, type DaySummary, union } from '../core/day-summary.js';
import { count, formatDuration } from '../terminal/amounts.js';

/** The maximum number of rows in a timeline. If more jobs run at once, the extra ones share the last row. */
const MAX_LANES = 12;
const MAX_ROWS = 30;
/** A shorter gap between two runs is not drawn, because it is at most about a pixel in the chart of a day. */
const INVISIBLE_GAP_MS = 60_000;
const HOUR_MS = 3_600_000;

/** What the page shows. Times are unix milliseconds. */
export interface DayReport {
  readonly title: string;
  readonly host: string;
  readonly day: Stretch;
  readonly jobs: readonly JobEntry[];
  readonly summary: DaySummary;
}

/** The periods in which a job's ops ran. Waiting for a slot, a retry or the next op does not count. */
export function runsOf({ ops }: JobEntry): Stretch[] {
  return ops.flatMap((op) => runOf(op) ?? []);
}

/**
 * Returns the period in which an op ran, up to now if it still runs. An op that waits for a retry has no period,
 * although it keeps its old start time. The period's end is moved back by the time that the op was suspended, because
 * the journal records only how long that was, and not when.
 */
function runOf({ state, startedAt, endedAt, suspendedMs = 0 }: OpEntry): Stretch | undefined {
  if (startedAt === null || state === 'waiting') return undefined;
  const from = Date.parse(startedAt);
  return { from, to: Math.max(from, (endedAt === null ? Date.now() : Date.parse(endedAt)) - suspendedMs) };
}

export function reportPage({ title, host, day, jobs, summary }: DayReport, formatId: IdFormat = shortId): string {
  const { failures, kinds, hours } = summary;
  const ran = jobs.filter((job) => runsOf(job).length > 0);
  const cards = [
    [String(summary.jobs), summary.jobs === 1 ? 'job' : 'jobs'],
    [String(summary.done), 'done'],
    [String(summary.failed), 'failed'],
    [formatDuration(summary.busyMs), 'busy'],
  ] as const;
  const busiest = day.from + hours.indexOf(Math.max(...hours)) * HOUR_MS;
  const failureRows = failures.map((each) => [each.reason, each.count, formatId({ id: each.latest })]);
  const kindRows = kinds.map(({ what, count: number, medianMs, longestMs, totalMs }) => [
    what,
    number,
    ...[medianMs, longestMs, totalMs].map(formatDuration),
  ]);
  const sections = [
    ran.length === 0
      ? section('Nothing ran', '<p>No job ran on this day.</p>')
      : charts(ran, day, { from: busiest, to: busiest + HOUR_MS }),
    failures.length === 0 ? '' : section('Failures', table(['reason', 'jobs', 'latest job'], failureRows)),
    kinds.length === 0 ? '' : section('Running time', table(['job', 'count', 'median', 'longest', 'total'], kindRows)),
  ];
  return timelinePage({ title, subtitle: `${count(summary.jobs, 'job')} on ${host}`, cards }, sections.join('\n'));
}

/** Draws the charts of the day and of its busiest hour. In both, the colour shows where a job came from. */
function charts(jobs: readonly JobEntry[], day: Stretch, hour: Stretch): string {
  const extents = jobs.flatMap((job) => union(runsOf(job), Number.POSITIVE_INFINITY));
  const lanes = assignLanes(extents, MAX_LANES);
  const laneOf = (at: number): string => `slot ${(lanes[at] ?? 0) + 1}`;
  const names = Array.from({ length: Math.max(...lanes) + 1 }, (_, at) => ({ name: `slot ${at + 1}`, note: '' }));
  const because = (reason: string | null): string => (reason === null ? '' : `: ${reason}`);
  const jobSpans = jobs.flatMap((job, at) => {
    const label = `${job.name ?? job.what} ${job.id.slice(0, 8)}${because(job.reason)}`;
    const span = { lane: laneOf(at), op: job.from, label, failed: job.state === 'failed' };
    return union(runsOf(job), INVISIBLE_GAP_MS).map((run): Span => ({ ...span, ...run }));
  });
  const opSpans = jobs.flatMap(({ ops, what, from: origin }, at) =>
    ops.flatMap((op): Span[] => {
      const run = runOf(op);
      const label = `${op.op ?? what}${because(op.reason)}`;
      return run === undefined ? [] : [{ lane: laneOf(at), op: origin, label, ...run, failed: op.state === 'failed' }];
    }),
  );
  const key = legend(
    ORIGINS.filter(([origin]) => jobs.some(({ from }) => from === origin)),
    '<span><i class="failed"></i>failed</span>',
  );
  const chart = (heading: string, spans: readonly Span[], stretch: Stretch): string =>
    section(heading, responsiveLanesSvg({ lanes: names, spans, marks: [] }, stretch, heading, clock) + key);
  return [
    chart('Jobs of the day', jobSpans, day),
    chart(`The busiest hour in detail: ${clock(hour.from)} to ${clock(hour.to)}`, opSpans, hour),
  ].join('\n');
}

const ORIGINS = [
  ['gateway', 'gateway jobs'],
  ['bencher', 'Bencher jobs'],
  ['local', 'local jobs'],
] as const;

function clock(at: number): string {
  return new Date(at).toTimeString().slice(0, 5);
}

function section(title: string, body: string): string {
  return `<section>\n<h2>${escapeHtml(title)}</h2>\n${body}\n</section>`;
}

/** Renders a table whose first column has text, and whose other columns have numbers. */
function table(heads: readonly string[], rows: readonly (readonly (string | number)[])[]): string {
  const line = (tag: string, texts: readonly (string | number)[]): string =>
    `<tr>${texts.map((text) => `<${tag}>${escapeHtml(String(text))}</${tag}>`).join('')}</tr>`;
  const body = rows.slice(0, MAX_ROWS).map((row) => line('td', row));
  const more =
    rows.length > MAX_ROWS ? `<p class="legend">${count(rows.length - MAX_ROWS, 'more row')} in --json</p>` : '';
  return `<table class="figures"><thead>${line('th', heads)}</thead><tbody>${body.join('')}</tbody></table>${more}`;
}
