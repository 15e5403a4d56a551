/** The broker's cron has numbers only. This translates the names that crontab also takes. */
import { CommandError, ExitCode } from '../exit-codes.js';

const NICKNAMES = new Map([
  ['@hourly', '0 * * * *'],
  ['@daily', '0 0 * * *'],
  ['@midnight', '0 0 * * *'],
  ['@weekly', '0 0 * * 0'],
  ['@monthly', '0 0 1 * *'],
  ['@yearly', '0 0 1 1 *'],
  ['@annually', '0 0 1 1 *'],
]);
const FIELDS = [
  { field: 'minute', min: 0, max: 59, names: [] },
  { field: 'hour', min: 0, max: 23, names: [] },
  { field: 'day', min: 1, max: 31, names: [] },
  { field: 'month', min: 1, max: 12, names: 'jan feb mar apr may jun jul aug sep oct nov dec'.split(' ') },
  { field: 'weekday', min: 0, max: 7, names: 'sun mon tue wed thu fri sat'.split(' ') },
];

/** The broker checks the rest. @throws CommandError usage, which names the field of a bad value */
export function numericCron(typed: string): string {
  const text = typed.trim().toLowerCase();
  const words = text.split(/\s+/);
  if (words.length !== FIELDS.length) return NICKNAMES.get(text) ?? text;
  return FIELDS.map(({ field, min, max, names }, at) =>
    (words[at] ?? '').replace(/([/-]?)(\w+)/g, (whole, before: string, value: string) => {
      if (before === '/') return whole;
      const number = names.includes(value) ? min + names.indexOf(value) : Number(value);
      if (number >= min && number <= max) return whole === '-sun' ? '-7' : `${before}${number}`;
      throw new CommandError(ExitCode.usage, `--cron: the ${field} must be from ${min} to ${max}, not "${value}"`);
    }),
  ).join(' ');
}
