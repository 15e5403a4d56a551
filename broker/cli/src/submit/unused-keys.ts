/** Checks the keys of a submission that its task has no placeholder for. */
import { nearest } from '@reelhost/daemon/nearest';
import type { RawJson } from '@reelhost/sdk';
import { fieldsOf } from '../core/json-fields.js';
import { usage } from '../exit-codes.js';
import { count } from '../terminal/amounts.js';
import { printable, printNotice } from '../terminal/terminal.js';
import type { TaskFacts } from './task-host.js';

const MAX_KEYS_SHOWN = 20;
const MAX_KEY_CHARS = 256;
/** Shorter keys, such as `id` and `wd`, are often alike by chance. */
const MIN_MISSPELT_CHARS = 4;

/**
 * Warns once of each such key, and names the first line that has it.
 * @throws CommandError usage if a job would run with a default because that placeholder's key is misspelt
 */
export function checkUnusedKeys(
  task: string,
  { placeholders, defaulted = [] }: TaskFacts,
  jobs: readonly { readonly args: RawJson; readonly line?: number }[],
): void {
  if (placeholders === undefined) return;
  const unused = new Map<string, { readonly line: number | undefined; readonly alike: readonly string[] }>();
  for (const { args, line } of jobs) {
    const given = fieldsOf(args.value());
    for (const key of Object.keys(given).filter((each) => !placeholders.includes(each))) {
      const found = unused.get(key) ?? { line, alike: placeholders.filter((name) => isMisspelling(key, name)) };
      unused.set(key, found);
      const meant = found.alike.find((name) => defaulted.includes(name));
      if (meant === undefined || found.alike.some((name) => Object.hasOwn(given, name))) continue;
      const problem = `${task} has no placeholder {${printable(key, MAX_KEY_CHARS)}}; did you mean ${meant}?`;
      const advice = `Correct the key; the job also runs if you give ${meant} too.`;
      throw usage(
        line === undefined ? `${problem}\n${advice}` : `line ${line}: ${problem}\n${advice} No job was submitted.`,
      );
    }
  }
  for (const [key, { line }] of [...unused].slice(0, MAX_KEYS_SHOWN)) {
    const meant = nearest(key, placeholders);
    const where = line === undefined ? '' : ` (first in line ${line})`;
    const advice = meant === undefined ? '' : `; did you mean ${meant}?`;
    printNotice(`warning: ${task} has no placeholder {${printable(key, MAX_KEY_CHARS)}}${where}${advice}`);
  }
  if (unused.size > MAX_KEYS_SHOWN)
    printNotice(`warning: ${task} has no placeholder for ${count(unused.size - MAX_KEYS_SHOWN, 'more key')}`);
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
