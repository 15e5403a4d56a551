/** Checks the keys of a submission that its task has no placeholder for. */
import { nearest } from '@reelhost/daemon/nearest';
import type { RawJson } from '@reelhost/sdk';
import { fieldsOf } from '../core/json-fields.js';
import { misspeltKeyFinder } from '../core/misspelt-keys.js';
import { usage } from '../exit-codes.js';
import { count } from '../terminal/amounts.js';
import { printable, printNotice } from '../terminal/terminal.js';
import type { TaskFacts } from './task-host.js';

const MAX_KEYS_SHOWN = 20;
const MAX_KEY_CHARS = 256;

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
  const findMisspelt = misspeltKeyFinder({ placeholders, defaulted });
  const unused = new Map<string, number | undefined>();
  for (const { args, line } of jobs) {
    const given = fieldsOf(args.value());
    const misspelt = findMisspelt(given);
    if (misspelt !== undefined) {
      const { key, meant } = misspelt;
      const problem = `${task} has no placeholder {${printable(key, MAX_KEY_CHARS)}}; did you mean ${meant}?`;
      const advice = `Correct the key; the job also runs if you give ${meant} too.`;
      throw usage(
        line === undefined ? `${problem}\n${advice}` : `line ${line}: ${problem}\n${advice} No job was submitted.`,
      );
    }
    for (const key of Object.keys(given)) if (!placeholders.includes(key) && !unused.has(key)) unused.set(key, line);
  }
  for (const [key, line] of [...unused].slice(0, MAX_KEYS_SHOWN)) {
    const meant = nearest(key, placeholders);
    const where = line === undefined ? '' : ` (first in line ${line})`;
    const advice = meant === undefined ? '' : `; did you mean ${meant}?`;
    printNotice(`warning: ${task} has no placeholder {${printable(key, MAX_KEY_CHARS)}}${where}${advice}`);
  }
  if (unused.size > MAX_KEYS_SHOWN)
    printNotice(`warning: ${task} has no placeholder for ${count(unused.size - MAX_KEYS_SHOWN, 'more key')}`);
}
