/** Defines what a sender may pass to an offered task: the values of `offer_args`, and the limits of its inputs. */

export type OfferedValue = string | number | boolean;

export interface OfferedRange {
  readonly min: number;
  readonly max: number;
  /** Whether the range has only whole numbers. */
  readonly isWhole: boolean;
}

export interface OfferedText {
  /** In Unicode code points. */
  readonly maxLength: number;
  /** A regular expression that the whole text must match. */
  readonly pattern?: string | undefined;
}

export type OfferedArg = readonly OfferedValue[] | OfferedRange | OfferedText;

/** The entries of `offer_args`, split into allowed values, numeric ranges and free text. */
export interface OfferedArgs {
  /** The values that a sender may choose, by argument. */
  readonly args: Readonly<Record<string, readonly OfferedValue[]>>;
  /** The arguments that take a number from a range. */
  readonly ranges?: Readonly<Record<string, OfferedRange>> | undefined;
  /** The arguments that take text. */
  readonly texts?: Readonly<Record<string, OfferedText>> | undefined;
}

/** The limits for all inputs of one job together. */
export interface InputLimits {
  /** The maximum number of files and folders. */
  readonly maxFiles: number;
  readonly maxBytes: number;
}

export const DEFAULT_INPUT_LIMITS: InputLimits = { maxFiles: 20_000, maxBytes: 16 * 1024 ** 3 };
/** The highest limits that a task may set. They keep the staged inputs and their list within a session's quota. */
export const HIGHEST_INPUT_LIMITS: InputLimits = { maxFiles: 100_000, maxBytes: 31 * 1024 ** 3 };

export function inputLimitsOf(keys: {
  max_input_files?: number | undefined;
  max_input_bytes?: number | undefined;
}): InputLimits {
  return {
    maxFiles: keys.max_input_files ?? DEFAULT_INPUT_LIMITS.maxFiles,
    maxBytes: keys.max_input_bytes ?? DEFAULT_INPUT_LIMITS.maxBytes,
  };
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

/** For example `whole numbers from 1 to 250`. */
export function describeRange({ min, max, isWhole }: OfferedRange): string {
  return `${isWhole ? 'whole ' : ''}numbers from ${min} to ${max}`;
}
