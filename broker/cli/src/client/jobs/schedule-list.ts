/** Reads the schedules of a broker. */
import type { ScheduleView } from '@reelhost/protocol/internal';
import { timeOf } from '../../core/json-fields.js';
import { type Broker, inspectPages } from '../connect/connection.js';

/** A schedule as commands show it. Times are RFC 3339, UTC. */
export interface ScheduleEntry {
  readonly id: string;
  readonly task: string;
  /** The arguments of the schedule's jobs. Null if they are too large for a list. */
  readonly args: unknown;
  /** Null for a schedule with an interval. */
  readonly cron: string | null;
  /** Null for a cron schedule. */
  readonly everyMs: number | null;
  /** The zone or offset in which `cron` is read. */
  readonly timezone: string;
  /** What happens when the schedule is due while an earlier job is unfinished: `skip`, `queue` or `allow`. */
  readonly overlap: string;
  /** Which missed times still get a job: `latest` or `all`. */
  readonly catchUp: string;
  /** Null if it will not fire again. */
  readonly nextAt: string | null;
  /** When it last fired. Null before the first time. */
  readonly lastAt: string | null;
  /** Null before its first job. */
  readonly lastJobId: string | null;
}

/** Reads the schedules that have not been removed, ordered by id. */
export async function readSchedules(client: Broker): Promise<ScheduleEntry[]> {
  const found: ScheduleView[] = [];
  for await (const page of inspectPages(client, 'schedules')) found.push(...page);
  return found.filter((schedule) => schedule.cancelled_at === null).map(entryOf);
}

function entryOf(schedule: ScheduleView): ScheduleEntry {
  const {
    id,
    task,
    args = null,
    cron = null,
    every_ms: everyMs = null,
    timezone,
    overlap,
    catch_up: catchUp,
  } = schedule;
  const [nextAt, lastAt, lastJobId] = [
    timeOf(schedule.next_at),
    timeOf(schedule.last_at),
    schedule.last_job_id ?? null,
  ];
  return { id, task, args, cron, everyMs, timezone, overlap, catchUp, nextAt, lastAt, lastJobId };
}
