/** Validates the name of a queue that the owner selects, limits or pauses. */
import { MAX_KEY_BYTES, wholeOfQueue } from '@reelhost/protocol';
import { isBoundedText } from '@reelhost/protocol/internal';

/** The queue of a job that was submitted without `--queue`. */
export const DEFAULT_QUEUE = 'default';

/** Returns why `name` cannot be such a queue, or undefined. */
export function queueNameProblem(name: string): string | undefined {
  if (name === '') return 'must not be empty';
  if (!isBoundedText(name, MAX_KEY_BYTES)) return `must have at most ${MAX_KEY_BYTES} bytes, and no NUL`;
  return wholeOfQueue(name) === undefined ? undefined : 'must not begin with "part-of:", which is reserved for steps';
}
