/** Formats the table of jobs in `top`. All lists share its columns. */
import { cellsOf, padCells } from '../terminal/cells.js';
import { progressBar, progressText } from '../terminal/progress-text.js';
import { cut, shorten } from '../terminal/table.js';
import type { Colors } from '../terminal/terminal.js';
import type { JobRow } from './snapshot.js';

const GAP = '  ';
const OWNER_WIDTH = 'gateway'.length;
const TIME_WIDTH = '59m ago'.length;
const MIN_NAME_WIDTH = 12;
/** The name column's share of the width that the name and status columns have together. */
const NAME_SHARE = 0.5;
/** Once the status has this width, further space goes to a name that needs it. */
const ENOUGH_STATUS = 48;
/** A narrower window has no column for the id and the time. */
const MIN_FULL_COLUMNS = 70;
const BAR_SHARE = 1 / 4;
const [MIN_BAR, MAX_BAR] = [6, 20];

export class JobTable {
  readonly #isNarrow: boolean;
  /** Whether to show the owner column. It is omitted if every row would say "local", to leave space for the names. */
  readonly #hasOwners: boolean;
  readonly #id: number;
  readonly #name: number;
  readonly #status: number;
  readonly #names: ReadonlyMap<string, string>;

  /** @param now Unix ms */
  constructor(
    jobs: readonly JobRow[],
    columns: number,
    private readonly now: number,
    private readonly colors: Colors,
  ) {
    this.#id = Math.max('JOB'.length, ...jobs.map(({ shortId }) => shortId.length));
    this.#isNarrow = columns < MIN_FULL_COLUMNS;
    this.#hasOwners = jobs.some(({ from }) => from !== 'local');
    const space = columns - this.#row(' '.repeat(this.#id), ' '.repeat(OWNER_WIDTH), '', '', '').length - GAP.length;
    const widest = Math.max(0, ...jobs.map(({ name }) => cellsOf(name)));
    this.#name = Math.max(
      MIN_NAME_WIDTH,
      Math.min(widest, Math.max(Math.floor(space * NAME_SHARE), space - ENOUGH_STATUS)),
    );
    this.#status = Math.max(1, space - this.#name);
    this.#names = shorten(
      jobs.map(({ name }) => name),
      this.#name,
    );
  }

  heading(): string {
    const row = this.#row(
      'JOB'.padEnd(this.#id),
      'OWNER'.padEnd(OWNER_WIDTH),
      'NAME'.padEnd(this.#name),
      'TIME',
      'STATUS',
    );
    return this.colors.dim(GAP + row);
  }

  /** Formats a job's row. The selected row begins with `>`, so that the selection is visible without colours. */
  line(job: JobRow, isSelected: boolean): string {
    const { colors } = this;
    const id = padCells(job.shortId, this.#id);
    const owner = padCells(job.from, OWNER_WIDTH);
    const name = padCells(this.#names.get(job.name) ?? '', this.#name);
    const time = timeText(job, this.now);
    const status = statusCell(job, this.#status);
    if (isSelected) return colors.inverse(`> ${this.#row(id, owner, name, time, padCells(status, this.#status))}`);
    const paintOwner = job.from === 'local' ? colors.dim : colors.cyan;
    return GAP + this.#row(colors.dim(id), paintOwner(owner), name, time, paintOf(job, colors)(status));
  }

  #row(id: string, owner: string, name: string, time: string, status: string): string {
    const middle = this.#hasOwners ? [owner, name] : [name];
    return (this.#isNarrow ? [...middle, status] : [id, ...middle, time.padStart(TIME_WIDTH), status]).join(GAP);
  }
}

/** Describes the job's state, resources and priority, without cutting anything. */
export function statusText(job: JobRow): string {
  const facts = [activityText(job), holdsText(job), job.priority === 0 ? '' : `priority ${job.priority}`];
  return facts.filter(Boolean).join(' · ');
}

function statusCell(job: JobRow, width: number): string {
  const { state, progress, priority } = job;
  if (state !== 'running') {
    // Drop the state from the text, because the list's title already names it.
    const text = job.status
      .replace(/^(?:waiting|failed:) (?:for )?/, '')
      .replace(/^(on .+?: )?\S+ exited with code /, '$1exit ');
    const whole = `${priority === 0 ? '' : `[${priority > 0 ? '+' : ''}${priority}] `}${text}`;
    return cut(state === 'waiting' ? leadingClauses(whole, width) : whole, width);
  }
  const holds = job.holds === '' ? '' : ` · ${cut(holdsText(job), Math.floor(width / 2))}`;
  const space = Math.max(1, width - cellsOf(holds));
  const text = activityText(job);
  const barWidth = Math.min(MAX_BAR, Math.floor(width * BAR_SHARE));
  const hasBar =
    progress?.percent != null && !job.suspended && !job.step && barWidth >= MIN_BAR && space > 2 * barWidth;
  if (!hasBar) return cut(text, space) + holds;
  // If the text does not fit, drop the encode's speed, which matters least.
  const facts =
    cellsOf(text) + barWidth < space ? text : progressText(progress, { withSpeed: false }).replaceAll('   ', GAP);
  return cut(`${progressBar(progress.percent, barWidth)} ${facts}`, space) + holds;
}

/** Drops the last clauses of a reason such as "resource gpu, held by job 1" until it fits, but keeps the first. */
function leadingClauses(reason: string, width: number): string {
  const clauses = reason.split(/(?=, held by |, behind |, or GPU |, where | \((?!pid ))/);
  while (clauses.length > 1 && cellsOf(clauses.join('')) > width) clauses.pop();
  return clauses.join('');
}

function activityText({ state, status, progress, step }: JobRow): string {
  if (step !== undefined) return step.replaceAll('   ', GAP);
  return state === 'running' && progress !== null ? progressText(progress).replaceAll('   ', GAP) : status;
}

function holdsText({ holds }: JobRow): string {
  return holds && `holds ${holds}`;
}

function paintOf(job: JobRow, colors: Colors): (text: string) => string {
  if (job.state === 'running') return job.suspended ? colors.yellow : colors.green;
  return job.state === 'failed' ? colors.red : (text) => text;
}

/** Formats how long the job has run or waited, or how long ago it ended. */
function timeText({ since, endedAt }: JobRow, now: number): string {
  if (endedAt !== null) return `${units(now - endedAt)[0]} ago`;
  return since === null ? '' : units(now - since).join('');
}

/** Returns a duration in its two largest units, such as `3m` and `07s`. */
function units(ms: number): string[] {
  const seconds = Math.max(0, Math.floor(ms / 1_000));
  const [minutes, hours, days] = [seconds / 60, seconds / 3_600, seconds / 86_400].map(Math.floor) as [
    number,
    number,
    number,
  ];
  const two = (value: number): string => String(value).padStart(2, '0');
  if (days > 0) return [`${days}d`, `${two(hours % 24)}h`];
  if (hours > 0) return [`${hours}h`, `${two(minutes % 60)}m`];
  return minutes > 0 ? [`${minutes}m`, `${two(seconds % 60)}s`] : [`${seconds}s`];
}
