/** Reads the schedules of a broker. */
import type { BrokerClient } from '@reelhost/sdk';
import { type Fields, fieldsOf, listOf, numberOf, textOf } from './json-fields.js';

/** Times are RFC 3339, UTC. */
export interface ScheduleEntry {
  readonly id: string;
  readonly task: string;
  /** Null if they are too large for a list. */
  readonly args: unknown;
  readonly cron: string | null;
  readonly everyMs: number | null;
  readonly timezone: string;
  readonly overlap: string;
  readonly catchUp: string;
  readonly nextAt: string | null;
  readonly lastAt: string | null;
  readonly lastJobId: string | null;
}

/** Those that were not removed, by id. */
export async function readSchedules(client: BrokerClient): Promise<ScheduleEntry[]> {
  const found: Fields[] = [];
  for (let cursor: string | null | undefined; cursor !== null; ) {
    const page = await client.inspect('schedules', { cursor });
    found.push(...listOf(page.data).map(fieldsOf));
    cursor = page.nextCursor;
  }
  return found.filter((schedule) => schedule['cancelled_at'] === null).map(entryOf);
}

function entryOf(schedule: Fields): ScheduleEntry {
  const time = (value: unknown): string | null => (typeof value === 'number' ? new Date(value).toJSON() : null);
  return {
    id: String(schedule['id']),
    task: String(schedule['task']),
    args: schedule['args'] ?? null,
    cron: textOf(schedule['cron']),
    everyMs: numberOf(schedule['every_ms']),
    timezone: String(schedule['timezone']),
    overlap: String(schedule['overlap']),
    catchUp: String(schedule['catch_up']),
    nextAt: time(schedule['next_at']),
    lastAt: time(schedule['last_at']),
    lastJobId: textOf(schedule['last_job_id']),
  };
}
