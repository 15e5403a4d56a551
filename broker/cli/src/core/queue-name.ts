/** Validates the name of a queue that the owner selects, limits or pauses. */
import { wholeOfQueue } from '@reelhost/protocol';

/** The queue of a job that was submitted without `--queue`. */
export const DEFAULT_QUEUE = 'default';

/** Returns why `name` cannot be such a queue, or undefined. */
export function queueNameProblem(name: string): string | undefined {
  if (name === '') return 'must not be empty';
  return wholeOfQueue(name) === undefined ? undefined : 'must not begin with "part-of:", which is reserved for steps';
}
