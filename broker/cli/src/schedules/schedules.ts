/** Lists, adds and removes schedules for `reelhost schedules`. Its subcommand `run` is in run-schedule.ts. */
import { isCommandTask } from '@reelhost/daemon/commands/command-order';
import { nearest } from '@reelhost/daemon/nearest';
import { isZoneName, shellWord } from '@reelhost/protocol/internal';
import { serviceStart } from '../client/caller/own-service.js';
import { withBroker } from '../client/connect/broker-access.js';
import { requireStateDir } from '../client/connect/connection.js';
import { inBatches } from '../client/jobs/history.js';
import { shortId } from '../client/jobs/job-ids.js';
import { jobOptions } from '../client/jobs/job-options.js';
import { readSchedules, type ScheduleEntry } from '../client/jobs/schedule-list.js';
import { type PathOptions, runningHost, startCommand } from '../config/paths.js';
import { hostTimeZone } from '../config/time-zone.js';
import { ZONE_RULES_FIX, zoneRulesFault } from '../config/zone-rules.js';
import { CommandError, ExitCode } from '../exit-codes.js';
import type { CommandFlags } from '../submit/command-job.js';
import { withTaskHostOnDemand } from '../submit/task-host.js';
import { formatDuration, formatMoment } from '../terminal/amounts.js';
import { cut, table } from '../terminal/table.js';
import { print, printJson, printNotice } from '../terminal/terminal.js';
import { numericCron } from './cron-text.js';
import { type LastJob, lastJobText, readLastJob } from './last-job.js';
import { readScheduledWork, withCommand } from './scheduled-work.js';

const ARGS_SHOWN = 60;

/** The options of `schedules` and its subcommands. */
export interface ScheduleOptions extends PathOptions, CommandFlags {
  readonly cron?: string;
  /** The interval, in milliseconds. */
  readonly every?: number;
  readonly timezone?: string;
  readonly name?: string;
  readonly overlap?: 'skip' | 'queue' | 'allow';
  readonly catchUp?: 'latest' | 'all';
  readonly env?: readonly string[];
  readonly json?: boolean;
}

/** Lists all schedules, including those that programs have declared through an SDK. */
export async function listSchedules(options: ScheduleOptions): Promise<number> {
  const { schedules, runs } = await withBroker(options, async (client, { runs, stateDir }) => ({
    schedules: await inBatches(await readSchedules(client), async (each) => ({
      ...withCommand(each, stateDir),
      /** The job `lastJobId`. Null if there is none, or it is no longer kept. */
      lastJob: await readLastJob(client, each),
    })),
    runs,
  })).catch((error: unknown) => {
    const isNew =
      error instanceof CommandError && error.code === ExitCode.notRunning && runningHost(options).hint === null;
    if (isNew) return { schedules: [], runs: false };
    throw error;
  });
  if (options.json === true) printJson({ schema: 'reelhost.schedules/1', schedules });
  else if (schedules.length === 0) print("no schedules; add one: reelhost schedules add TASK --cron '0 3 * * *'");
  else {
    const rows = schedules.map((each) => [
      ...[each.id, isCommandTask(each.task) ? 'command' : each.task, whenText(each), nextText(each)],
      lastJobText(each.lastJobId, each.lastJob),
      cut(each.command ?? JSON.stringify(each.args), process.stdout.isTTY ? ARGS_SHOWN : Number.POSITIVE_INFINITY),
    ]);
    const lines = table(['name', 'task', 'when', 'next', 'last job', 'arguments'], rows, Number.POSITIVE_INFINITY);
    for (const line of lines) print(line.trimEnd());
    if (!runs)
      print(
        '',
        `No host is running, so no schedule fires. Start it: ${serviceStart(options) ?? startCommand(options)}`,
      );
  }
  return ExitCode.done;
}

/** Adds a schedule. An existing schedule of the same name is replaced only if `--name` is given. */
export async function addSchedule(
  words: readonly string[],
  isAfterSeparator: boolean,
  options: ScheduleOptions,
): Promise<number> {
  const { every: everyMs, overlap, catchUp } = options;
  const cron = options.cron && numericCron(options.cron);
  if (cron === undefined && everyMs === undefined)
    throw new CommandError(ExitCode.usage, "say when: --cron '0 3 * * *' or --every 15m");
  const timezone = cron && (options.timezone ?? requireHostZone());
  return withTaskHostOnDemand(options, async (openHost) => {
    const work = await readScheduledWork(words, isAfterSeparator, options, openHost);
    const client = await openHost();
    const name = options.name ?? work.name;
    const find = async (): Promise<ScheduleEntry | undefined> =>
      (await readSchedules(client)).find(({ id }) => id === name);
    const before = await find();
    if (before !== undefined && options.name === undefined) {
      const advice = `--name ${shellWord(name)} replaces it, another --name adds a second one`;
      throw new CommandError(ExitCode.usage, `there is a schedule ${name} (${whenText(before)}); ${advice}`);
    }
    const declaration = {
      ...(await jobOptions(client, options)),
      declarationId: name,
      cron,
      everyMs,
      timezone,
      overlap,
      catchUp,
    };
    const declaredAt = Date.now();
    await work.declare(declaration, before);
    if (timezone && isZoneName(timezone)) await printZoneNotice(timezone);
    const added = await find();
    if (added?.nextAt === null) printNotice('warning: --cron: no date matches, so this schedule never fires');
    const lastJob = added === undefined ? null : await readLastJob(client, added);
    if (added !== undefined) printEarlierJobNotice(added, lastJob);
    if (options.json === true)
      printJson({ schema: 'reelhost.schedule/1', ...(added && withCommand(added, requireStateDir(client))) });
    else {
      print(name);
      if (added)
        printNotice(`${before ? 'saved' : 'added'}: ${whenText(added)}; ${dueText(added, lastJob, declaredAt)}`);
    }
    return ExitCode.done;
  });
}

/**
 * Prints a note if a new schedule is held up by an unfinished job of an earlier schedule with the same name.
 * `--overlap` counts that job even if the earlier schedule was removed.
 */
function printEarlierJobNotice({ id, lastAt, lastJobId, overlap }: ScheduleEntry, lastJob: LastJob | null): void {
  if (lastAt !== null || lastJobId === null || overlap === 'allow' || lastJob?.endedAt !== null) return;
  const effect = overlap === 'skip' ? 'skips its times' : 'waits';
  printNotice(`note: ${id} ${effect} until its earlier job ${shortId({ id: lastJobId })} has ended (see --overlap)`);
}

/**
 * Describes when a new schedule's first job is due. It returns "due now" if the schedule has already fired since
 * `declaredAt`, because `nextAt` is then the time of the second job.
 */
function dueText(schedule: ScheduleEntry, lastJob: LastJob | null, declaredAt: number): string {
  const { nextAt, lastAt } = schedule;
  const hasFired = lastAt !== null && lastJob !== null && Date.parse(lastJob.createdAt) >= declaredAt;
  const isDue = hasFired || (nextAt !== null && Date.parse(nextAt) <= Date.now());
  return isDue ? 'due now' : `next: ${nextText(schedule)} (local time)`;
}

function requireHostZone(): string {
  const zone = hostTimeZone();
  if (zone !== undefined) return zone;
  const advice = 'name it, as in --timezone Asia/Tokyo, or give an offset, as in --timezone +09:00';
  throw new CommandError(ExitCode.usage, `the time zone of this host (TZ, /etc/localtime) has no IANA name; ${advice}`);
}

/**
 * Prints the IANA zone that an abbreviation such as EST or PST stands for, because that zone's daylight saving time may
 * not be what the user expects. It also warns of a problem with the zone's rules.
 */
async function printZoneNotice(zone: string): Promise<void> {
  const place = new Intl.DateTimeFormat('en-US', { timeZone: zone }).resolvedOptions().timeZone;
  if (!zone.includes('/') && place.includes('/')) printNotice(`note: ${zone} means ${place}`);
  const fault = await zoneRulesFault(zone);
  if (fault !== undefined) printNotice(`warning: ${fault}; ${ZONE_RULES_FIX}`);
}

/** Removes the schedules. If any name is unknown, none is removed. */
export async function removeSchedules(names: readonly string[], options: ScheduleOptions): Promise<number> {
  let known: ScheduleEntry[] | undefined;
  await withBroker(options, async (client) => {
    known ??= await readSchedules(client);
    for (const name of names) requireSchedule(name, known);
    for (const name of names) await client.cancelSchedule(name);
  });
  if (options.json === true)
    printJson({
      schema: 'reelhost.schedules-removed/1',
      /** The ids of the schedules. */
      removed: names,
    });
  else print(...names.map((name) => `${name} is removed`));
  return ExitCode.done;
}

/** Returns the schedule `name`. @throws CommandError usage if there is none; the message suggests a similar name */
export function requireSchedule(name: string, schedules: readonly ScheduleEntry[]): ScheduleEntry {
  const schedule = schedules.find(({ id }) => id === name);
  if (schedule !== undefined) return schedule;
  const names = schedules.map(({ id }) => id);
  const meant = nearest(name, names);
  const advice = meant === undefined ? 'see: reelhost schedules' : `did you mean ${meant}?`;
  throw new CommandError(ExitCode.usage, `there is no schedule "${name}"; ${advice}`);
}

function whenText({ cron, everyMs, timezone }: ScheduleEntry): string {
  return cron === null ? `every ${formatDuration(everyMs ?? 0).replace(/ 0 \w+$/, '')}` : `${cron} ${timezone}`;
}

function nextText({ nextAt }: ScheduleEntry): string {
  return nextAt === null ? 'never' : formatMoment(new Date(nextAt));
}
