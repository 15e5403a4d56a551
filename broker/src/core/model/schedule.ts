/** A durable schedule. Tay's local executor protocol v1, section 3.3. */
import type { EnqueueOptions } from '@reelhost/protocol';
import { labelsOf, type Submitter } from '@reelhost/protocol/internal';
import type { JsonText } from './job.js';
import type { Timer } from './timers.js';

/** A schedule as it was declared. Repeating an equal declaration under the same id keeps its firing times. */
export interface ScheduleDefinition {
  readonly task: string;
  readonly args: JsonText;
  readonly kind: 'cron' | 'every';
  /** The cron expression; empty for `every`. */
  readonly cron: string;
  /** The interval in ms; 0 for `cron`. */
  readonly everyMs: number;
  readonly timezone: string;
  readonly offsetMinutes: number;
  /** An IANA name, which replaces the offset. */
  readonly zone?: string | undefined;
  readonly overlap: 'allow' | 'skip' | 'queue';
  readonly catchUp: 'latest' | 'all';
  readonly options: EnqueueOptions;
  /** Whether the schedule was declared without a start time or a delay. Absent before 0.5.0. */
  readonly startsAtOnce?: boolean | undefined;
  /** Set if another user of a shared socket has declared the schedule. */
  readonly isForeign?: true | undefined;
  /** The id of that user, if it is known. */
  readonly uid?: number | undefined;
  /** Set if the schedule was declared for one of the host's own tasks. See jobs/access.ts. */
  readonly isPrivate?: true | undefined;
  /** The submitter of the schedule's jobs. Absent before 0.5.0. */
  readonly submitter?: Submitter | undefined;
}

/** A declared schedule and when it fires. */
export class Schedule {
  /** UTC ms of the next firing, or null if there will be no more. */
  nextAt: number | null = null;
  /**
   * A temporary firing time in UTC ms, or null. It is used when the wall clock has been set back so far that waiting
   * for `nextAt` would miss firings. After a restart, an `every` schedule keeps it and a cron schedule recomputes it.
   */
  interimAt: number | null = null;
  lastAt: number | null = null;
  cancelledAt: number | null = null;
  lastJobId: string | null = null;
  /** The ids of this schedule's older jobs that were still unfinished when it last created a job, oldest first. */
  earlierJobIds: readonly string[] = [];
  /** Grows with each declaration, firing and cancellation. */
  revision = 1;
  timer: Timer | null = null;

  constructor(
    readonly id: string,
    public definition: ScheduleDefinition,
  ) {}
}

/** The jobs of a schedule that may be unfinished, oldest first. */
export function recentJobIds({ earlierJobIds, lastJobId }: Schedule): readonly string[] {
  return lastJobId === null ? earlierJobIds : [...earlierJobIds, lastJobId];
}

export function sameSchedule(a: ScheduleDefinition, b: ScheduleDefinition): boolean {
  return JSON.stringify(parts(a)) === JSON.stringify(parts(b));
}

/** Whether two schedules have the same interval, or the same cron expression and time zone. */
export function sameTimes(a: ScheduleDefinition, b: ScheduleDefinition): boolean {
  return a.cron === b.cron && a.everyMs === b.everyMs && (a.zone ?? a.offsetMinutes) === (b.zone ?? b.offsetMinutes);
}

function parts(definition: ScheduleDefinition): readonly unknown[] {
  const { task, args, kind, cron, everyMs, zone, offsetMinutes, overlap, catchUp } = definition;
  // Ignore the options that earlier releases did not store. Otherwise an unchanged `every` schedule would count as
  // changed after an upgrade, and fire at once.
  const ignored = ['explicit_retries', ...Object.keys(labelsOf({}))];
  const options = Object.entries(definition.options).filter(([key]) => !ignored.includes(key));
  return [task, args, kind, cron, everyMs, zone ?? offsetMinutes, overlap, catchUp, options.sort()];
}
