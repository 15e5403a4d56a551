/** Finds a key in a job's arguments whose misspelling would leave a default of its task in force. */
import { type Fields, listOf } from './json-fields.js';

/** Shorter keys, such as `id` and `wd`, are often alike by chance. */
const MIN_MISSPELT_CHARS = 4;

export interface TaskKeys {
  /** The names of the task's placeholders and inputs. */
  readonly placeholders: readonly string[];
  /** The placeholders that have a default. */
  readonly defaulted: readonly string[];
}

/** @param attributes what a `[[task]]` registers */
export function taskKeysOf({ placeholders, inputs, required }: Fields): TaskKeys {
  const names = listOf(placeholders).map(String);
  return {
    placeholders: [...names, ...listOf(inputs).map(String)],
    defaulted: names.filter((name) => !listOf(required).includes(name)),
  };
}

/** The returned function compares each key only once, because a batch repeats its keys in every line. */
export function misspeltKeyFinder({
  placeholders,
  defaulted,
}: TaskKeys): (given: Fields) => { key: string; meant: string } | undefined {
  const alikeOf = new Map<string, readonly string[]>(placeholders.map((name) => [name, []]));
  return (given) => {
    for (const key of Object.keys(given)) {
      const alike = alikeOf.get(key) ?? placeholders.filter((name) => isMisspelling(key, name));
      alikeOf.set(key, alike);
      const meant = alike.find((name) => defaulted.includes(name));
      if (meant !== undefined && !alike.some((name) => Object.hasOwn(given, name))) return { key, meant };
    }
    return undefined;
  };
}

/** Whether `key` differs from `name` by one wrong, missing or extra letter, or by two swapped neighbours. */
export function isMisspelling(key: string, name: string): boolean {
  const [typed, meant] = [[...key], [...name]];
  if (typed.length < MIN_MISSPELT_CHARS) return false;
  let start = 0;
  while (start < typed.length && typed[start] === meant[start]) start += 1;
  while (typed.length > start && meant.length > start && typed.at(-1) === meant.at(-1)) {
    typed.pop();
    meant.pop();
  }
  const [wrong, right] = [typed.slice(start), meant.slice(start)];
  if (wrong.length === 2 && right.length === 2) return wrong[0] === right[1] && wrong[1] === right[0];
  return Math.max(wrong.length, right.length) === 1;
}
