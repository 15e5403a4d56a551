/** Summarises a day's jobs on this host: how busy the host was, which jobs took long, and which failed and why. */

/** A period of work, in Unix milliseconds. */
export interface Worked {
  readonly from: number;
  readonly to: number;
}

export interface DayJob {
  readonly id: string;
  readonly what: string;
  readonly state: string;
  /** Why the job failed. */
  readonly reason: string | null;
  /** When the job ran. Empty if it never did; a gateway's job has one period for each op. */
  readonly runs: readonly Worked[];
}

/** The statistics of one day. Durations are in milliseconds. */
export interface DaySummary {
  /** How many jobs the report covers. */
  readonly jobs: number;
  readonly done: number;
  readonly failed: number;
  /** Time in which at least one job ran. */
  readonly busyMs: number;
  /** The busy share of each hour, 0 to 1. */
  readonly hours: readonly number[];
  /** The failures by reason, the most frequent first. `latest` is the id of the newest job with that reason. */
  readonly failures: readonly { readonly reason: string; readonly count: number; readonly latest: string }[];
  /** The run times of each kind of job, the largest total first. Jobs that never ran are left out. */
  readonly kinds: readonly {
    readonly what: string;
    readonly count: number;
    readonly medianMs: number;
    readonly longestMs: number;
    readonly totalMs: number;
  }[];
  /** The job that ran longest. Null if none ran. */
  readonly longest: { readonly id: string; readonly what: string; readonly ms: number } | null;
}

const HOUR_MS = 3_600_000;

/** Summarises the jobs, which must be ordered newest first. Only work within `day` counts as busy time. */
export function summarizeDay(jobs: readonly DayJob[], day: Worked): DaySummary {
  const busy = union(jobs.flatMap(({ runs }) => runs.map((run) => clip(run, day))));
  const hours = Array.from({ length: Math.ceil((day.to - day.from) / HOUR_MS) }, (_, hour) => {
    const from = day.from + hour * HOUR_MS;
    return total(busy.map((each) => clip(each, { from, to: from + HOUR_MS }))) / HOUR_MS;
  });
  const byLength = jobs
    .filter(({ runs }) => runs.length > 0)
    .map(({ id, what, runs }) => ({ id, what, ms: total(runs) }))
    .sort((a, b) => b.ms - a.ms);
  const [longest] = byLength;
  const failed = jobs.filter(({ state }) => state === 'failed');
  return {
    jobs: jobs.length,
    done: jobs.filter(({ state }) => state === 'done').length,
    failed: failed.length,
    busyMs: total(busy),
    hours,
    failures: [...groupBy(failed, ({ reason }) => reason ?? 'without a reason')]
      .map(([reason, all]) => ({ reason, count: all.length, latest: all[0]?.id ?? '' }))
      .sort((a, b) => b.count - a.count),
    kinds: [...groupBy(byLength, ({ what }) => what)]
      .map(([what, all]) => ({
        what,
        count: all.length,
        medianMs: median(all.map(({ ms }) => ms)),
        longestMs: all[0]?.ms ?? 0,
        totalMs: all.reduce((sum, { ms }) => sum + ms, 0),
      }))
      .sort((a, b) => b.totalMs - a.totalMs),
    longest: longest ?? null,
  };
}

/** Gives each job the first timeline row that is free when it begins. If all rows are taken, it shares the last. */
export function assignLanes(jobs: readonly Worked[], maxLanes: number): number[] {
  const freeFrom: number[] = [];
  const order = jobs.map((_, at) => at).sort((a, b) => (jobs[a]?.from ?? 0) - (jobs[b]?.from ?? 0));
  const lanes: number[] = [];
  for (const at of order) {
    const { from, to } = jobs[at] as Worked;
    const free = freeFrom.findIndex((time) => time <= from);
    const lane = Math.min(free < 0 ? freeFrom.length : free, maxLanes - 1);
    freeFrom[lane] = Math.max(to, freeFrom[lane] ?? 0);
    lanes[at] = lane;
  }
  return lanes;
}

function clip({ from, to }: Worked, by: Worked): Worked {
  return { from: Math.max(from, by.from), to: Math.max(Math.min(to, by.to), Math.max(from, by.from)) };
}

/** Merges the periods that overlap, or that are at most `gapMs` apart. */
export function union(all: readonly Worked[], gapMs = 0): Worked[] {
  const merged: { from: number; to: number }[] = [];
  for (const { from, to } of [...all].sort((a, b) => a.from - b.from)) {
    const last = merged.at(-1);
    if (last !== undefined && from <= last.to + gapMs) last.to = Math.max(last.to, to);
    else merged.push({ from, to });
  }
  return merged;
}

function total(all: readonly Worked[]): number {
  return all.reduce((sum, each) => sum + each.to - each.from, 0);
}

function median(sorted: readonly number[]): number {
  const middle = (sorted.length - 1) / 2;
  return Math.round(((sorted[Math.floor(middle)] ?? 0) + (sorted[Math.ceil(middle)] ?? 0)) / 2);
}

function groupBy<T>(all: readonly T[], keyOf: (one: T) => string): Map<string, T[]> {
  const groups = new Map<string, T[]>();
  for (const one of all) {
    const group = groups.get(keyOf(one));
    if (group === undefined) groups.set(keyOf(one), [one]);
    else group.push(one);
  }
  return groups;
}
