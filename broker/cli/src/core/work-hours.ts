/**
 * Parses and evaluates hours of work, such as `Mon-Fri 18:00-08:00`, `Sat,Sun` or `22:00-06:00`, in local time. A range
 * that ends before it begins continues after midnight, and belongs to the day on which it began.
 *
 * Nothing is scheduled ahead: each call receives the current time and time zone. So clock jumps, travel and daylight
 * saving need no special handling in the callers.
 */

/** A range within the week. `from` is in minutes since Monday 00:00, and the range may extend into the next week. */
export interface WorkHours {
  readonly from: number;
  readonly minutes: number;
}

const DAYS = ['mon', 'tue', 'wed', 'thu', 'fri', 'sat', 'sun'];
const DAY = 1_440;
const WEEK = 7 * DAY;
const MINUTE_MS = 60_000;
const CLOCK = /^(\d{1,2}):(\d{2})-(\d{1,2}):(\d{2})$/;

/** Returns one range for each day that the text names, or null if the text is invalid. */
export function parseWorkHours(text: string): WorkHours[] | null {
  const words = text.trim().toLowerCase().split(/\s+/);
  const clock = words.at(-1)?.includes(':') === true ? (words.pop() ?? '') : '00:00-24:00';
  const days = words.length === 0 ? DAYS.map((_, day) => day) : words.length === 1 ? daysIn(words[0] ?? '') : null;
  const [from, to] = minutesIn(clock) ?? [];
  if (days === null || from === undefined || to === undefined || from === to) return null;
  return days.map((day) => ({ from: day * DAY + from, minutes: to > from ? to - from : to + DAY - from }));
}

/** Parses days such as `mon-fri,sun`. A range may wrap around the end of the week. */
function daysIn(text: string): number[] | null {
  const days = new Set<number>();
  for (const part of text.split(',')) {
    const [first = '', last = first, more] = part.split('-');
    const [from, to] = [DAYS.indexOf(first), DAYS.indexOf(last)];
    if (from < 0 || to < 0 || more !== undefined) return null;
    for (let day = from; ; day = (day + 1) % 7) {
      days.add(day);
      if (day === to) break;
    }
  }
  return [...days].sort((a, b) => a - b);
}

function minutesIn(text: string): [number, number] | null {
  const found = CLOCK.exec(text)?.slice(1).map(Number);
  if (found === undefined) return null;
  const [fromHour = 0, fromMinute = 0, toHour = 0, toMinute = 0] = found;
  const [from, to] = [fromHour * 60 + fromMinute, toHour * 60 + toMinute];
  return fromMinute < 60 && toMinute < 60 && from < DAY && to <= DAY ? [from, to] : null;
}

/** Whether a moment lies in one of the ranges. Without any ranges, every moment is work time. */
export function isWorkTime(hours: readonly WorkHours[], wallMs: number, timeZone: string): boolean {
  const now = minuteOfWeek(wallMs, timeZone);
  return hours.length === 0 || hours.some(({ from, minutes }) => wrap(now - from) < minutes);
}

/** The moment at which the next range begins; null without one. */
export function nextWorkTime(hours: readonly WorkHours[], wallMs: number, timeZone: string): number | null {
  const now = minuteOfWeek(wallMs, timeZone);
  const [wait] = hours.map(({ from }) => wrap(from - now) || WEEK).sort((a, b) => a - b);
  if (wait === undefined) return null;
  const guess = Math.floor(wallMs / MINUTE_MS + wait) * MINUTE_MS;
  // Correct `guess` if daylight saving time begins or ends between now and that moment.
  const late = wrap(minuteOfWeek(guess, timeZone) - now - wait);
  return guess - (late > WEEK / 2 ? late - WEEK : late) * MINUTE_MS;
}

function wrap(minutes: number): number {
  return ((minutes % WEEK) + WEEK) % WEEK;
}

function minuteOfWeek(wallMs: number, timeZone: string): number {
  const parts = new Intl.DateTimeFormat('en-GB', {
    timeZone,
    weekday: 'short',
    hour: '2-digit',
    minute: '2-digit',
    hourCycle: 'h23',
  }).formatToParts(wallMs);
  const part = (type: string): string => parts.find((each) => each.type === type)?.value ?? '';
  return DAYS.indexOf(part('weekday').toLowerCase()) * DAY + Number(part('hour')) * 60 + Number(part('minute'));
}
