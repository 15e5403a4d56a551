/** Durations, sizes and times as people write and read them. */
import { InvalidArgumentError } from 'commander';

const UNIT_MS: Readonly<Record<string, number>> = { ms: 1, s: 1_000, m: 60_000, h: 3_600_000, d: 86_400_000 };

/** "90s", "5m", "1h", "2d", "250ms" in milliseconds. @throws InvalidArgumentError saying which forms are understood */
export function parseDurationMs(text: string): number {
  const match = /^(\d+(?:\.\d+)?)(ms|s|m|h|d)$/.exec(text.trim());
  const unit = UNIT_MS[match?.[2] ?? ''];
  const value = Number(match?.[1]) * (unit ?? Number.NaN);
  if (!Number.isFinite(value) || value <= 0) throw new InvalidArgumentError('Write it like 90s, 5m, 1h or 2d.');
  return Math.round(value);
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
  if (/^\d+(?:\.\d+)?(?:ms|s|m|h|d)$/.test(word)) return new Date(now.getTime() - parseDurationMs(word));
  const date = /^\d{1,2}:\d{2}$/.test(word) ? `${formatDay(day)}T${word.padStart(5, '0')}` : word;
  const found = new Date(/^\d{4}-\d{2}-\d{2}$/.test(date) ? `${date}T00:00` : date.replace(' ', 'T'));
  if (!/^\d{4}-/.test(date) || Number.isNaN(found.getTime())) {
    throw new InvalidArgumentError('Write it like 2h, today, yesterday, 08:30 or 2026-12-16.');
  }
  return found;
}

/** How long something took or is ago, in at most two units: "3 h 12 min", "48 s", "0.4 s". */
export function formatDuration(ms: number): string {
  if (ms < 1_000) return `${(Math.max(0, ms) / 1_000).toFixed(1)} s`;
  const seconds = Math.floor(ms / 1_000);
  if (seconds < 60) return `${seconds} s`;
  const minutes = Math.floor(seconds / 60);
  if (minutes < 60) return `${minutes} min ${seconds % 60} s`;
  const hours = Math.floor(minutes / 60);
  if (hours < 24) return `${hours} h ${minutes % 60} min`;
  return `${Math.floor(hours / 24)} d ${hours % 24} h`;
}

/** The size of a file as file managers show it: "48 MB", "1.5 GB", "12 kB". */
export function formatSize(bytes: number): string {
  const power = Math.min(3, Math.max(1, Math.floor(Math.log10(Math.max(bytes, 1)) / 3)));
  const size = bytes / 1_000 ** power;
  return `${size < 10 ? Math.round(size * 10) / 10 : Math.round(size)} ${['', 'kB', 'MB', 'GB'][power]}`;
}

/** "256 MiB", "1.5 GiB". */
export function formatBytes(bytes: number): string {
  const [size, unit] = bytes < 1024 ** 3 ? [bytes / 1024 ** 2, 'MiB'] : [bytes / 1024 ** 3, 'GiB'];
  return `${Math.round(size * 10) / 10} ${unit}`;
}

const two = (number: number): string => String(number).padStart(2, '0');

/** "2026-12-16", in local time. */
export function formatDay(time: Date): string {
  return `${time.getFullYear()}-${two(time.getMonth() + 1)}-${two(time.getDate())}`;
}

/** A time of day, with the date when it is another day. */
export function formatMoment(time: Date, now: Date = new Date()): string {
  const [day, clock] = [formatDay(time), `${two(time.getHours())}:${two(time.getMinutes())}`];
  return day === formatDay(now) ? clock : `${day} ${clock}`;
}

/** "1 job", "2 jobs". */
export function count(number: number, noun: string): string {
  return `${number} ${noun}${number === 1 ? '' : 's'}`;
}
