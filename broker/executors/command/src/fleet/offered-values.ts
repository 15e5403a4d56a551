/** Checks a sender's values against this host's `offer_args`. See "Values" in docs/reference/fleet-tasks.md. */
import {
  describeRange,
  type OfferedRange,
  type OfferedText,
  type OfferedValue,
  offeredArgsOf,
} from '@reelhost/daemon/tasks/offered-args';
import type { Offer } from '@reelhost/daemon/tasks/offers';
import { TaskError } from '@reelhost/sdk';
import { matcherOf } from './text-pattern.js';

const SHOWN_CHARS = 64;
const DECIMAL = /^[+-]?(?:\d{1,40}(?:\.\d{0,40})?|\.\d{1,40})(?:e[+-]?\d{1,3})?$/i;
/** Matches control characters other than tabs and line ends, and unpaired surrogates. */
const NOT_TEXT = /[^\P{Cc}\t\n\r]|\p{Cs}/u;

type Allowed = Pick<Offer, 'task' | 'offer_args' | 'inputs'>;

/**
 * Validates the values, and returns what the task receives for each: the matching entry of the owner's list, the parsed
 * number, or the unchanged text.
 * @throws TaskError `invalid_args`
 */
export function allowedValues(offer: Allowed, values: Readonly<Record<string, unknown>>): Record<string, OfferedValue> {
  return Object.fromEntries(Object.entries(values).map(([name, value]) => [name, allowedValue(offer, name, value)]));
}

function allowedValue(offer: Allowed, name: string, value: unknown): OfferedValue {
  const { task, inputs = [] } = offer;
  const { args, ranges = {}, texts = {} } = offeredArgsOf(offer.offer_args);
  const refuse = (problem: string): never => {
    throw new TaskError('invalid_args', `${task} ${problem}`);
  };
  const only = (allowed: string): never =>
    refuse(`does not allow ${name}=${shown(value)}, only ${allowed}; the host's owner can add it to offer_args`);
  const list = entryOf(args, name);
  if (list !== undefined) return listed(list, value) ?? only(list.join(', '));
  const range = entryOf(ranges, name);
  if (range !== undefined) return inRange(range, value) ?? only(describeRange(range));
  const text = entryOf(texts, name);
  if (text !== undefined) {
    // The text may be long or secret, so the error does not quote it.
    const problem = textProblem(text, value);
    return problem === undefined ? String(value) : refuse(`does not allow this ${name}: ${problem}`);
  }
  if (inputs.includes(name)) return refuse(`takes files as ${name}; add it to inputs in the sender's [[task]]`);
  const names = new Set(['file', 'out', ...inputs, ...Object.keys({ ...args, ...ranges, ...texts })]);
  return refuse(
    `takes no argument ${shown(name)}, only ${[...names].join(', ')}; the host's owner can add it to offer_args`,
  );
}

/** Finds a value in the owner's list. A command line gives text, so `dpi=300` and `g=1.0` also match numbers. */
function listed(list: readonly OfferedValue[], value: unknown): OfferedValue | undefined {
  if (typeof value === 'object') return undefined;
  return list.find((each) => String(each) === String(value)) ?? list.find((each) => each === numberOf(value));
}

function inRange({ min, max, isWhole }: OfferedRange, value: unknown): number | undefined {
  const number = numberOf(value);
  return number >= min && number <= max && (!isWhole || Number.isInteger(number)) ? number : undefined;
}

/**
 * Returns NaN unless the value is a number or its decimal text. `Number` alone would also accept "", " 1" and "0x10".
 */
function numberOf(value: unknown): number {
  const isNumber = typeof value === 'number' || (typeof value === 'string' && DECIMAL.test(value));
  // Adding 0 turns -0 into 0.
  return isNumber ? Number(value) + 0 : Number.NaN;
}

function textProblem({ maxLength, pattern }: OfferedText, value: unknown): string | undefined {
  if (typeof value !== 'string') return 'it must be text, which JSON writes in quotes';
  const { length } = [...value];
  if (length > maxLength) return `it has ${length} characters, but max_length in offer_args is ${maxLength}`;
  const code = NOT_TEXT.exec(value)?.[0].charCodeAt(0);
  if (code !== undefined) return `it has U+${code.toString(16).toUpperCase().padStart(4, '0')}, which is not text`;
  if (pattern === undefined || matcherOf(pattern)(value)) return undefined;
  return `it does not match ${pattern}, the pattern in offer_args`;
}

function entryOf<Entry>(table: Readonly<Record<string, Entry>>, name: string): Entry | undefined {
  return Object.hasOwn(table, name) ? table[name] : undefined;
}

function shown(value: unknown): string {
  return JSON.stringify(value).slice(0, SHOWN_CHARS);
}
