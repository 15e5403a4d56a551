/**
 * Evaluates cron expressions in an IANA time zone, and handles daylight saving time as cron(8) does. A fixed time that
 * the clock change skips fires at the change. A fixed time that occurs twice fires only the first time. Neither rule
 * applies to a schedule that fires in every hour, or whose minute or hour begins with a star.
 */
import { type Cron, cronAtOrAfter } from './cron.js';

const MINUTE_MS = 60_000;
/** No zone changes its offset twice within this time. */
const STEP_MS = 6 * 86_400_000;

/** Caches a formatter per zone, because creating one is expensive. There are only a few hundred zones. */
const FORMATS = new Map<string, Intl.DateTimeFormat>();

/** Returns the zone's offset at the time `at`, in minutes east of UTC. */
function offsetAt(zone: string, at: number): number {
  const timeZone = zone.toLowerCase();
  const format = FORMATS.get(timeZone) ?? new Intl.DateTimeFormat('en-US', { timeZone, timeZoneName: 'longOffset' });
  FORMATS.set(timeZone, format);
  const [, sign, hours = 0, minutes = 0] = /GMT([+-])(\d\d):(\d\d)/.exec(format.format(at)) ?? [];
  return (sign === '-' ? -1 : 1) * (Number(hours) * 60 + Number(minutes));
}

/** Finds by bisection the first ms in `from..to` at which `predicate` is true. It must stay true from then on. */
function firstWhere(from: number, to: number, predicate: (at: number) => boolean): number {
  let [low, high] = [from, to];
  while (low < high) {
    const middle = low + Math.floor((high - low) / 2);
    if (predicate(middle)) high = middle;
    else low = middle + 1;
  }
  return low;
}

/** Returns the first time in `from..to` at which the zone's UTC offset differs from `offset`, or null. */
function nextChange(zone: string, offset: number, from: number, to: number): number | null {
  const hasChanged = (at: number): boolean => offsetAt(zone, at) !== offset;
  for (let at = from; at <= to; at += STEP_MS) {
    const end = Math.min(to, at + STEP_MS);
    if (hasChanged(end)) return firstWhere(at, end, hasChanged);
  }
  return null;
}

function isRepeated(zone: string, offset: number, at: number): boolean {
  const setBack = offsetAt(zone, at - STEP_MS) - offset;
  return setBack > 0 && offsetAt(zone, at - setBack * MINUTE_MS) !== offset;
}

/** The first firing (UTC ms) at or after `start`, or null if there is none. */
export function zonedAtOrAfter(cron: Cron, zone: string, start: number): number | null {
  // Dates end in the year 275760, and the formatter throws beyond that.
  if (start > 8e15) return null;
  const { hasFixedTimes } = cron;
  let offset = offsetAt(zone, start - 1);
  for (let from = start; ; ) {
    const at = cronAtOrAfter(cron, offset, from);
    if (at === null) return null;
    const change = nextChange(zone, offset, from, at);
    if (change !== null) {
      const skipped = offsetAt(zone, change) - offset;
      if (hasFixedTimes && at < change + skipped * MINUTE_MS) return change;
      offset += skipped;
      from = change;
    } else if (hasFixedTimes && isRepeated(zone, offset, at)) from = at + 1;
    else return at;
  }
}

/** Returns the last time (UTC ms) in `earliest..now` at which the schedule fires, or `earliest` if there is none. */
export function zonedAtOrBefore(cron: Cron, zone: string, now: number, earliest: number): number {
  const isLast = (at: number): boolean => (zonedAtOrAfter(cron, zone, at + 1) ?? Number.POSITIVE_INFINITY) > now;
  return isLast(earliest) ? earliest : firstWhere(earliest, now, isLast);
}
