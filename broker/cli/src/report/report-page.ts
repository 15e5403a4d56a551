/** The picture of a day as one HTML file: lanes, durations, failures by reason. */
import { lanesSvg, type Span, type Stretch } from '@reelhost/daemon/timeline-lanes';
import { escapeHtml, legend, timelinePage } from '@reelhost/daemon/timeline-markup';
import type { JobEntry } from '../client/history.js';
import { assignLanes, type DaySummary } from '../core/day-summary.js';
import { count, formatDuration } from '../terminal/amounts.js';

/** More jobs at once share the last lane. */
const MOST_LANES = 12;
const MOST_ROWS = 30;
const HOUR_MS = 3_600_000;

/** What the page shows. Times are unix milliseconds. */
export interface DayReport {
  readonly title: string;
  readonly host: string;
  readonly day: Stretch;
  readonly jobs: readonly JobEntry[];
  readonly summary: DaySummary;
}

/** The period in which a job ran. One that still runs ends now. */
export function timeOf({
  createdAt,
  startedAt,
  endedAt,
}: Pick<JobEntry, 'createdAt' | 'startedAt' | 'endedAt'>): Stretch {
  const from = Date.parse(startedAt ?? createdAt);
  return { from, to: Math.max(from, endedAt === null ? Date.now() : Date.parse(endedAt)) };
}

/** The whole page. */
export function reportPage({ title, host, day, jobs, summary }: DayReport): string {
  const { failures, kinds, hours } = summary;
  const lanes = assignLanes(jobs.map(timeOf), MOST_LANES);
  const laneOf = (at: number): string => `slot ${(lanes[at] ?? 0) + 1}`;
  const names = Array.from({ length: Math.max(0, ...lanes) + 1 }, (_, at) => ({ name: `slot ${at + 1}`, note: '' }));
  const jobSpans = jobs.map((job, at): Span => {
    const label = `${job.what} ${job.id.slice(0, 8)}${job.reason === null ? '' : `: ${job.reason}`}`;
    return { lane: laneOf(at), op: job.from, label, ...timeOf(job), failed: job.state === 'failed' };
  });
  const opSpans = jobs.flatMap(({ ops, what }, at) =>
    ops
      .filter(({ startedAt }) => startedAt !== null)
      .map((op): Span => {
        const label = `${op.op ?? what}${op.reason === null ? '' : `: ${op.reason}`}`;
        return { lane: laneOf(at), op: op.op ?? 'local', label, ...timeOf(op), failed: op.state === 'failed' };
      }),
  );
  const picture = (spans: readonly Span[], stretch: Stretch, name: string): string =>
    lanesSvg({ lanes: names, spans, marks: [] }, stretch, name, clock);
  const busiest = day.from + hours.indexOf(Math.max(...hours)) * HOUR_MS;
  const closeUp = { from: busiest, to: busiest + HOUR_MS };
  const cards = [
    [String(summary.jobs), summary.jobs === 1 ? 'job' : 'jobs'],
    [String(summary.done), 'done'],
    [String(summary.failed), 'in which something failed'],
    [formatDuration(summary.busyMs), 'busy'],
  ] as const;
  const sections =
    jobs.length === 0
      ? [section('Nothing ran', '<p>No job ran on this day.</p>')]
      : [
          section('The day', picture(jobSpans, day, 'All jobs of the day') + legend(KINDS)),
          section(
            `The busiest hour, op by op: ${clock(closeUp.from)} to ${clock(closeUp.to)}`,
            picture(opSpans, closeUp, 'The ops of the busiest hour'),
          ),
          section(
            failures.length === 0 ? 'Nothing failed' : 'What failed, and why',
            table(
              ['reason', '#jobs', 'latest'],
              failures.map((each) => [each.reason, each.count, each.latest]),
            ),
          ),
          section(
            'How long it took',
            table(
              ['kind', '#jobs', '#half took less than', '#longest', '#together'],
              kinds.map(({ what, count: number, ...ms }) => [
                what,
                number,
                ...[ms.medianMs, ms.longestMs, ms.totalMs].map(formatDuration),
              ]),
            ),
          ),
        ];
  return timelinePage({ title, subtitle: `${count(summary.jobs, 'job')} on ${host}`, cards }, sections.join('\n'));
}

const KINDS = [
  ['gateway', 'for the gateway'],
  ['local', 'for programs on this computer'],
] as const;

function clock(at: number): string {
  return new Date(at).toTimeString().slice(0, 5);
}

function section(title: string, body: string): string {
  return `<section>\n<h2>${escapeHtml(title)}</h2>\n${body}\n</section>`;
}

/** Columns whose head begins with # have numbers. */
function table(heads: readonly string[], rows: readonly (readonly (string | number)[])[]): string {
  if (rows.length === 0) return '';
  const cell = (tag: string, text: string | number, at: number): string =>
    `<${tag}${heads[at]?.startsWith('#') ? ' class="number"' : ''}>${escapeHtml(String(text))}</${tag}>`;
  const line = (tag: string, texts: readonly (string | number)[]): string =>
    `<tr>${texts.map((text, at) => cell(tag, text, at)).join('')}</tr>`;
  const names = heads.map((head) => head.replace(/^#/, ''));
  return `<div class="scroll"><table><thead>${line('th', names)}</thead><tbody>${rows
    .slice(0, MOST_ROWS)
    .map((row) => line('td', row))
    .join('')}</tbody></table></div>`;
}
