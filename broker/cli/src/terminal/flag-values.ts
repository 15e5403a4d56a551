/** Parses the durations, counts and times that users give in flags. */
import { InvalidArgumentError } from 'commander';
import { formatDay } from './amounts.js';

const UNIT_MS: Readonly<Record<string, number>> = { ms: 1, s: 1_000, m: 60_000, h: 3_600_000, d: 86_400_000 };
/** A longer duration, such as `--since 99999d`, is clamped to this one. */
const MAX_DURATION_MS = 36_500 * 86_400_000;
const DURATION = /^(?:\d+(?:\.\d+)?(?:ms|s|m|h|d)){1,5}$/;

/**
 * Parses a duration such as "90s", "5m", "1d12h" or "250ms" into milliseconds.
 * @throws InvalidArgumentError saying which forms are understood
 */
export function parseDurationMs(text: string): number {
  const parts = DURATION.test(text.trim()) ? text.trim().split(/(?<=[a-z])(?=\d)/) : [];
  const value = parts.reduce(
    (sum, part) => sum + Number.parseFloat(part) * (UNIT_MS[part.replace(/[\d.]/g, '')] ?? 0),
    0,
  );
  if (Math.round(value) <= 0) throw new InvalidArgumentError('Write it like 90s, 5m, 1h or 2d.');
  return Math.min(Math.round(value), MAX_DURATION_MS);
}

/** A duration, or `Infinity` for no limit. @throws InvalidArgumentError */
export function parseTimeout(text: string): number {
  if (/^(?:none|off|never|unlimited|0)$/i.test(text.trim())) return Number.POSITIVE_INFINITY;
  if (!/\d[a-z]/.test(text)) throw new InvalidArgumentError('Write it like 90s, 5m, 48h or 30d, or none.');
  return parseDurationMs(text);
}

/** A duration, or a moment as for {@link parseStart}. @throws InvalidArgumentError */
export function parseDelay(text: string): number | Date {
  return /\d[:-]\d|tomorrow/.test(text) ? parseStart(text) : parseDurationMs(text);
}

/**
 * Parses a start time: the next "22:00", "tomorrow 8:00", "2027-01-31" or "2027-01-31 08:30". The time is local unless
 * it ends with Z or an offset. A time that names its day may be in the past.
 * @throws InvalidArgumentError saying which forms are understood
 */
export function parseStart(text: string, now: Date = new Date()): Date {
  const pattern = /^(today|tomorrow|\d{4}-\d\d-\d\d)?[ T]?(?:(\d\d?:\d\d)(:\d\d)?(Z|[+-]\d\d:\d\d)?)?$/;
  const [whole, day, clock = '00:00', seconds = '', zone = ''] = pattern.exec(text.trim()) ?? [];
  const inDays = (days: number): string => formatDay(new Date(now.getFullYear(), now.getMonth(), now.getDate() + days));
  const named = day === 'today' ? inDays(0) : day === 'tomorrow' ? inDays(1) : day;
  const moments = (named === undefined ? [-1, 0, 1, 2].map(inDays) : [named])
    // Reject impossible dates, because Date reads 30 February as a day in March.
    .filter((date) => formatDay(new Date(`${date}T12:00`)) === date)
    .map((date) => new Date(`${date}T${clock.padStart(5, '0')}${seconds}${zone}`));
  if (!whole || Number.isNaN(Number(moments[0]))) {
    throw new InvalidArgumentError("Write it like 22:00, 'tomorrow 8:00' or '2027-01-31 08:30'.");
  }
  return moments.find((moment) => moment > now) ?? (moments[0] as Date);
}

/** The value of `--chunk`. @throws InvalidArgumentError */
export function parseChunkSec(text: string): number | 'off' {
  const seconds = text === 'off' ? text : /^\d/.test(text) ? parseDurationMs(text) / 1_000 : 0;
  if (seconds !== 'off' && seconds < 1) throw new InvalidArgumentError('Give a duration from 1s, such as 60s, or off.');
  return seconds;
}

/** A whole number from 1 to 10,000. @throws InvalidArgumentError */
export function parseCount(text: string): number {
  const number = Number(text);
  if (!/^\d{1,5}$/.test(text) || number < 1 || number > 10_000) {
    throw new InvalidArgumentError('Give a number from 1 to 10000.');
  }
  return number;
}

/**
 * A moment in the past: "2h" ago, "today", "yesterday", "2026-12-16", "2026-12-16 08:30" or "08:30"; in local time.
 * @throws InvalidArgumentError saying which forms are understood
 */
export function parsePast(text: string, now: Date = new Date()): Date {
  const word = text.trim();
  const day = new Date(now.getFullYear(), now.getMonth(), now.getDate() - (word === 'yesterday' ? 1 : 0));
  if (word === 'today' || word === 'yesterday') return day;
  if (DURATION.test(word)) return new Date(now.getTime() - parseDurationMs(word));
  const date = /^\d{1,2}:\d{2}$/.test(word) ? `${formatDay(day)}T${word.padStart(5, '0')}` : word;
  const found = new Date(/^\d{4}-\d{2}-\d{2}$/.test(date) ? `${date}T00:00` : date.replace(' ', 'T'));
  if (!/^\d{4}-/.test(date) || Number.isNaN(found.getTime())) {
    throw new InvalidArgumentError('Write it like 2h, today, yesterday, 08:30 or 2026-12-16.');
  }
  return found;
}
