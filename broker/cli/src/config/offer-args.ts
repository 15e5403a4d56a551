/**
 * Parses the key `offer_args`, which says what a sender may pass for each argument of an offered task: a value from a
 * list, a number in a range, or text. See docs/reference/fleet-tasks.md, Values.
 */

import { nearest } from '@reelhost/daemon/nearest';
import type { OfferedArgs, OfferedRange, OfferedText, OfferedValue } from '@reelhost/daemon/tasks/offers';
import { parse } from 'smol-toml';
import { z } from 'zod';

/**
 * The highest `max_length`, in characters. A character has up to four bytes, and Linux allows 128 KiB in one argument.
 */
const MAX_TEXT_LENGTH = 16_384;
const KINDS =
  'must be a list such as ["eng", "deu"], a range such as { min = 1, max = 250 }, or text such as { max_length = 200 }';
const VALUES = 'must be a list of the allowed values, such as ["eng", "deu"]';
const BOUND = 'must be a number, without quotes; a range needs both min and max';
const LENGTH = `must be a whole number from 1 to ${MAX_TEXT_LENGTH}`;
const RANGE_KEYS = ['min', 'max'];
const TEXT_KEYS = ['max_length', 'pattern'];

export type OfferedArg = readonly OfferedValue[] | OfferedRange | OfferedText;

const List = z.array(z.union([z.string(), z.number(), z.boolean()], VALUES)).min(1, VALUES);
const Bound = z.union([z.bigint(), z.number()], BOUND);

const Range = z
  .object({ min: Bound, max: Bound })
  .refine(({ min, max }) => min <= max, 'min must not be above max')
  .transform(
    ({ min, max }): OfferedRange => ({
      min: Number(min),
      max: Number(max),
      isWhole: typeof min === 'bigint' && typeof max === 'bigint',
    }),
  );

/**
 * The regular expression that a text argument must match. Its syntax is checked later, by the `offers` component, so
 * that CLI commands need not load the regular expression matcher.
 */
const Pattern = z.string('must be a regular expression in quotes');

const Text = z
  .object({ max_length: z.int(LENGTH).min(1, LENGTH).max(MAX_TEXT_LENGTH, LENGTH), pattern: Pattern.optional() })
  .transform(
    ({ max_length, pattern }): OfferedText => ({ maxLength: max_length, ...(pattern !== undefined && { pattern }) }),
  );

/**
 * One entry of `offer_args`. The entry's keys decide whether it is validated as a list, a range or text. A zod union is
 * not used, because its error would only say that none of the three fits.
 */
const Entry = z.unknown().transform((value, context): OfferedArg => {
  const refuse = (message: string, path: PropertyKey[] = []): never => {
    context.addIssue({ code: 'custom', path, message });
    return z.NEVER;
  };
  const keys = Array.isArray(value) ? [] : Object.keys(fieldsOf(value));
  const unknown = keys.find((key) => ![...RANGE_KEYS, ...TEXT_KEYS].includes(key));
  if (unknown !== undefined) {
    const meant = nearest(unknown, [...RANGE_KEYS, ...TEXT_KEYS]);
    const advice =
      meant === undefined ? 'a range has min and max, and text has max_length and pattern' : `did you mean ${meant}?`;
    return refuse(`unknown key; ${advice}`, [unknown]);
  }
  const [isRange, isText] = [RANGE_KEYS, TEXT_KEYS].map((kind) => keys.some((key) => kind.includes(key)));
  if (!Array.isArray(value) && isRange === isText) return refuse(KINDS);
  const { data, error } = (isRange ? Range : isText ? Text : List).safeParse(value);
  for (const { message, path } of error?.issues ?? []) refuse(message, path);
  return data ?? z.NEVER;
});

export const OfferArgs = z.record(z.string(), Entry, 'must be a table, such as { lang = ["eng", "deu"] }');

/**
 * Converts each `min` and `max` in `offer_args` to BigInt if the file writes it as an integer. The usual parse cannot
 * tell `1` from `1.0`, but `{ min = 0, max = 1 }` allows only integers, while `{ min = 0.0, max = 1.0 }` allows
 * fractions too.
 * @param json the result of parsing `toml` in the usual way; it is changed in place
 */
export function markWholeBounds(json: Record<string, unknown>, toml: string): void {
  const entriesOf = (file: Record<string, unknown>): unknown[] =>
    [file['task'], file['executor']].flat().flatMap((block) => Object.values(fieldsOf(fieldsOf(block)['offer_args'])));
  const entries = entriesOf(json);
  if (entries.every(Array.isArray)) return;
  for (const [at, exact] of entriesOf(parse(toml, { integersAsBigInt: true })).entries())
    for (const key of RANGE_KEYS)
      if (typeof fieldsOf(exact)[key] === 'bigint')
        Object.assign(fieldsOf(entries[at]), { [key]: fieldsOf(exact)[key] });
}

/** Splits the entries of `offer_args` into allowed values (`args`), numeric ranges and free text. */
export function offeredArgsOf(table: Readonly<Record<string, OfferedArg>> = {}): OfferedArgs {
  const entries = Object.entries(table);
  const ranges = entries.filter((entry): entry is [string, OfferedRange] => 'isWhole' in entry[1]);
  const texts = entries.filter((entry): entry is [string, OfferedText] => 'maxLength' in entry[1]);
  return {
    args: Object.fromEntries(entries.filter((entry): entry is [string, OfferedValue[]] => Array.isArray(entry[1]))),
    ...(ranges.length > 0 && { ranges: Object.fromEntries(ranges) }),
    ...(texts.length > 0 && { texts: Object.fromEntries(texts) }),
  };
}

/**
 * Returns, for each argument, the negative numbers that `offer_args` allows, as `[min, max]` pairs. Returns undefined
 * if it allows none.
 */
export function negativesOf(table: Readonly<Record<string, OfferedArg>> = {}): Record<string, number[][]> | undefined {
  const rangesOf = (entry: OfferedArg): number[][] => {
    if ('isWhole' in entry) return entry.min < 0 ? [[entry.min, Math.min(entry.max, 0)]] : [];
    if ('maxLength' in entry) return [];
    return entry.flatMap((value) => (typeof value === 'number' && value < 0 ? [[value, value]] : []));
  };
  const entries = Object.entries(table).map(([name, entry]) => [name, rangesOf(entry)] as const);
  const allowed = entries.filter(([, ranges]) => ranges.length > 0);
  return allowed.length === 0 ? undefined : Object.fromEntries(allowed);
}

function fieldsOf(value: unknown): Readonly<Record<string, unknown>> {
  return typeof value === 'object' && value !== null ? (value as Record<string, unknown>) : {};
}
