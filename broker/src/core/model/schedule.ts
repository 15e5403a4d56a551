/** A durable schedule and its wire format. Tay's local executor protocol v1, section 3.3. */
import { type EnqueueOptions, isWithin } from '@reelhost/protocol';
import type { ScheduleView } from '@reelhost/protocol/internal';
import type { JsonText } from './job.js';
import type { Timer } from './timers.js';

/** The declaration. An equal declaration under the same id changes nothing. */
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
}

/** A declared schedule and when it fires. */
export class Schedule {
  /** UTC ms of the next firing, or null if there will be no more. */
  nextAt: number | null = null;
  lastAt: number | null = null;
  cancelledAt: number | null = null;
  lastJobId: string | null = null;
  timer: Timer | null = null;

  constructor(
    readonly id: string,
    readonly definition: ScheduleDefinition,
  ) {}
}

export function sameSchedule(a: ScheduleDefinition, b: ScheduleDefinition): boolean {
  return JSON.stringify(parts(a)) === JSON.stringify(parts(b));
}

function parts(definition: ScheduleDefinition): readonly unknown[] {
  const { task, args, kind, cron, everyMs, zone, offsetMinutes, overlap, catchUp, options } = definition;
  return [task, args, kind, cron, everyMs, zone ?? offsetMinutes, overlap, catchUp, Object.entries(options).sort()];
}

export function scheduleText(schedule: Schedule): string {
  const { task, kind, timezone, overlap, catchUp } = schedule.definition;
  return JSON.stringify({
    id: schedule.id,
    task,
    kind,
    timezone,
    overlap,
    catch_up: catchUp,
    next_at: schedule.cancelledAt === null ? schedule.nextAt : null,
    last_at: schedule.lastAt,
    cancelled_at: schedule.cancelledAt,
  } satisfies ScheduleView);
}

/** A page has up to 500 schedules, and their arguments lie three levels deep. */
const LISTED_ARGS = { length: 4096, levels: 30 };

/** A schedule with its definition, for `inspect`. */
export function scheduleDetails(schedule: Schedule): string {
  const { kind, cron, everyMs, args, options } = schedule.definition;
  const more: Partial<ScheduleView> = {
    ...(kind === 'cron' ? { cron } : { every_ms: everyMs }),
    options,
    last_job_id: schedule.lastJobId,
  };
  const fits = args.length <= LISTED_ARGS.length && isWithin(args, LISTED_ARGS.levels);
  return `${scheduleText(schedule).slice(0, -1)},"args":${fits ? args : null},${JSON.stringify(more).slice(1)}`;
}
