/**
 * Translates a crontab expression into the broker's cron dialect. That dialect follows Tay, so it accepts no names, and
 * has other rules for steps such as `/5`.
 */
import { CommandError, ExitCode } from '../exit-codes.js';
import { printNotice } from '../terminal/terminal.js';

const NICKNAMES = new Map([
  ['@hourly', '0 * * * *'],
  ['@daily', '0 0 * * *'],
  ['@midnight', '0 0 * * *'],
  ['@weekly', '0 0 * * 0'],
  ['@monthly', '0 0 1 * *'],
  ['@yearly', '0 0 1 1 *'],
  ['@annually', '0 0 1 1 *'],
]);

interface Field {
  readonly field: string;
  readonly min: number;
  readonly max: number;
  readonly names: readonly string[];
}

const FIELDS: readonly Field[] = [
  { field: 'minute', min: 0, max: 59, names: [] },
  { field: 'hour', min: 0, max: 23, names: [] },
  { field: 'day', min: 1, max: 31, names: [] },
  { field: 'month', min: 1, max: 12, names: 'jan feb mar apr may jun jul aug sep oct nov dec'.split(' ') },
  { field: 'weekday', min: 0, max: 7, names: 'sun mon tue wed thu fri sat'.split(' ') },
];

/**
 * Expands a nickname such as `@daily`, and replaces the names of months and weekdays with numbers. Any check that is
 * not made here is left to the broker.
 * @throws CommandError usage, which names the field of a bad value
 */
export function numericCron(typed: string): string {
  const text = typed.trim().toLowerCase();
  const words = text.split(/\s+/);
  if (words.length !== FIELDS.length) return NICKNAMES.get(text) ?? text;
  const fields = FIELDS.map((field, at) =>
    (words[at] ?? '')
      .split(',')
      .map((part) => withSteps(withNumbers(part, field), field))
      .join(','),
  );
  const [, , day = '', , weekday = ''] = fields;
  // Reject an expression that the broker would read differently. If the day or the weekday begins with `*`, as in
  // `*/2`, crontab requires both fields to match. The broker requires only one, unless one of them is exactly `*`.
  if (day !== '*' && weekday !== '*' && (day.startsWith('*') || weekday.startsWith('*'))) {
    const advice = 'set one of them to *, or write a range such as 1-31/2 if either may match';
    throw refusal(
      `crontab would need both the day ${day} and the weekday ${weekday}, which a schedule cannot; ${advice}`,
    );
  }
  return fields.join(' ');
}

function withNumbers(part: string, { field, min, max, names }: Field): string {
  return part.replace(/([/-]?)(\w+)/g, (whole, before: string, value: string) => {
    if (before === '/') return whole;
    const number = names.includes(value) ? min + names.indexOf(value) : Number(value);
    if (number >= min && number <= max)
      return whole === '-sun' && !/^(?:sun|0+)-/.test(part) ? '-7' : `${before}${number}`;
    throw refusal(`the ${field} must be from ${min} to ${max}, not "${value}"`);
  });
}

/** Validates a value, range or step. It turns `5/15` into a range from 5 on, because the broker would drop the step. */
function withSteps(part: string, { field, min, max }: Field): string {
  if (!/^(?:\*|\d+(?:-\d+)?)(?:\/0*[1-9]\d{0,3})?$/.test(part)) {
    throw refusal(`the ${field} "${part}" is not a value, a range or *, with an optional step such as /5`);
  }
  if (part === '*/1') return '*';
  if (Number(part.split('/')[1]) > max - min + 1)
    printNotice(
      `warning: --cron: the ${field} "${part}" matches only its first value; for a longer interval use --every`,
    );
  const [, from, to, step = ''] = /^(\d+)(?:-(\d+))?(\/\d+)?$/.exec(part) ?? [];
  if (Number(to) < Number(from)) {
    const advice = step === '' ? `write ${from}-${max},${min}-${to}` : 'list its values, with commas';
    throw refusal(`the ${field} range ${from}-${to} runs backwards; ${advice}`);
  }
  return from !== undefined && to === undefined && step !== '' ? `${from}-${max}${step}` : part;
}

function refusal(message: string): CommandError {
  return new CommandError(ExitCode.usage, `--cron: ${message}`);
}
