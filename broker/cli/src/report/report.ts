/** Implements `reelhost report`, which writes a day's report as an HTML file, and prints a short summary. */
import { writeFileSync } from 'node:fs';
import { hostname } from 'node:os';
import { withBroker } from '../client/connect/broker-access.js';
import { readHistory } from '../client/jobs/history.js';
import { readUniqueIds } from '../client/jobs/unique-ids.js';
import { expandHome, type PathOptions } from '../config/paths.js';
import { summarizeDay } from '../core/day-summary.js';
import { CommandError, ExitCode } from '../exit-codes.js';
import { stepText } from '../jobs/job-text.js';
import { count, formatDay, formatDuration } from '../terminal/amounts.js';
import { cut, TITLE_CHARS } from '../terminal/table.js';
import { print, printJson } from '../terminal/terminal.js';
import { reportPage, runsOf } from './report-page.js';

/** The report covers only this many of the day's newest jobs. */
const MAX_JOBS = 5_000;
const LEVELS = '▁▂▃▄▅▆▇█';
const REASONS_SHOWN = 3;

/** The options of `report`. */
export interface ReportOptions extends PathOptions {
  /** Any time within the day to report. The default is today. */
  readonly day?: Date;
  readonly out?: string;
  readonly json?: boolean;
}

/** Writes the HTML file, and prints its summary. */
export async function report(options: ReportOptions): Promise<number> {
  const start = options.day ?? new Date();
  const day = { from: midnight(start, 0), to: midnight(start, 1) };
  const date = formatDay(start);
  const { history, formatId } = await withBroker(options, async (client) => {
    const history = await readHistory(client, { limit: MAX_JOBS, since: day.from, until: day.to });
    const failed = history.jobs.filter(({ state }) => state === 'failed');
    return { history, formatId: await readUniqueIds(client, failed) };
  });
  const { jobs: found, isCut } = history;
  // Prefer the failed step's reason, because a script's own reason is only its exit code.
  const jobs = found.map((job) => ({ ...job, reason: (job.failedStep && stepText(job)) ?? job.reason }));
  const summary = summarizeDay(
    jobs.map((job) => ({ ...job, what: cut(job.what, TITLE_CHARS), runs: runsOf(job) })),
    day,
  );
  const weekday = start.toLocaleDateString('en', { weekday: 'long' });
  const file = expandHome(options.out ?? `reelhost-${date}.html`);
  try {
    writeFileSync(file, reportPage({ title: `${weekday}, ${date}`, host: hostname(), day, jobs, summary }, formatId));
  } catch (cause) {
    const message = `the report cannot be written: ${(cause as Error).message}; choose another file with --out`;
    throw new CommandError(ExitCode.unexpected, message, { cause });
  }
  if (options.json === true) {
    const hours = summary.hours.map((share) => Math.round(share * 1_000) / 1_000);
    printJson({
      schema: 'reelhost.report/1',
      /** The local date, as YYYY-MM-DD. */
      day: date,
      /** The page that was written. */
      file,
      /** Whether the day has more jobs than the report covers. */
      more: isCut,
      ...summary,
      /** The busy share of each hour, 0 to 1. */
      hours,
    });
    return ExitCode.done;
  }
  const { longest, failures, busyMs, hours } = summary;
  const facts = [
    `${count(summary.jobs, 'job')}, ${summary.done} done`,
    `busy ${formatDuration(busyMs)}`,
    ...(longest === null ? [] : [`longest ${formatDuration(longest.ms)}`]),
  ];
  print(`${weekday}   ${facts.join(' · ')}`);
  print(`00 ${hours.map((share) => LEVELS[Math.ceil(share * (LEVELS.length - 1))]).join('')} 24`);
  for (const { reason, count: number, latest } of failures.slice(0, REASONS_SHOWN)) {
    print(`failed ${number}×: ${reason} (reelhost jobs ${formatId({ id: latest })})`);
  }
  if (isCut) print(`the report covers only the day's latest ${MAX_JOBS} jobs`);
  print(`wrote ${file}`);
  return ExitCode.done;
}

function midnight(day: Date, later: number): number {
  return new Date(day.getFullYear(), day.getMonth(), day.getDate() + later).getTime();
}
