/** Formats durations, sizes and times for people. */

/** Formats a duration or an age in at most two units: "3 h 12 min", "48 s", "0.4 s". */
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

/** Formats a size in binary units, as in "256 MiB" or "1.5 GiB". */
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
