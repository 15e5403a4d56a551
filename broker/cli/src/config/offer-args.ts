/** Prepares the key `offer_args` for its schema, and derives from it what the offered task itself must know. */
import type { OfferedArg } from '@reelhost/daemon/tasks/offered-args';
import { parse } from 'smol-toml';
import { fieldsOf } from '../core/json-fields.js';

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
    for (const key of ['min', 'max'])
      if (typeof fieldsOf(exact)[key] === 'bigint')
        Object.assign(fieldsOf(entries[at]), { [key]: fieldsOf(exact)[key] });
}

/**
 * Returns, for each argument, the negative numbers that `offer_args` allows, as `[min, max]` pairs. Returns undefined
 * if it allows none.
 */
export function negativesOf(
  table: Readonly<Record<string, OfferedArg>> = {},
): Record<string, [number, number][]> | undefined {
  const rangesOf = (entry: OfferedArg): [number, number][] => {
    if ('isWhole' in entry) return entry.min < 0 ? [[entry.min, Math.min(entry.max, 0)]] : [];
    if ('maxLength' in entry) return [];
    return entry.flatMap((value) => (typeof value === 'number' && value < 0 ? [[value, value]] : []));
  };
  const entries = Object.entries(table).map(([name, entry]) => [name, rangesOf(entry)] as const);
  const allowed = entries.filter(([, ranges]) => ranges.length > 0);
  return allowed.length === 0 ? undefined : Object.fromEntries(allowed);
}
