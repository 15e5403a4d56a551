/**
 * Defines the keys of an offered task. `offer_args` says what a sender may pass for each argument: a value from a list,
 * a number in a range, or text. See docs/reference/fleet-tasks.md, Values.
 */

import { z } from 'zod';
import { nearest } from '../nearest.js';
import { InputLimitKeys, Inputs } from './common-keys.js';
import type { OfferedArg, OfferedRange, OfferedText } from './offered-args.js';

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

/** The keys of a `[[task]]` or an `[[executor]]` that the component `offers` receives. */
export const OfferKeys = z.object({
  offer_args: z.record(z.string(), Entry, 'must be a table, such as { lang = ["eng", "deu"] }').optional(),
  /** The arguments for which a sender may upload files and folders. */
  inputs: Inputs.optional(),
  ...InputLimitKeys.shape,
  /** Whether the gateway's jobs count as idempotent, even if the executor does not declare that. */
  idempotent: z.boolean().optional(),
});

function fieldsOf(value: unknown): Readonly<Record<string, unknown>> {
  return typeof value === 'object' && value !== null ? (value as Record<string, unknown>) : {};
}
