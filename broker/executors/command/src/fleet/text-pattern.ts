/**
 * Matches a text argument of an offered task against its `pattern` in `offer_args`. It uses RE2, because a remote
 * sender could choose a text on which JavaScript's regular expressions backtrack for a long time. RE2's time is at most
 * the length of the text times the size of the pattern.
 */
import { RE2JS } from 're2js';

/** The maximum size of a compiled pattern, in which repetitions are expanded. */
const MAX_PATTERN_STEPS = 1_000;

/** Returns a test of whether a whole text matches. @throws Error that says what is wrong with the pattern */
export function matcherOf(source: string): (text: string) => boolean {
  const pattern = RE2JS.compile(source);
  if (pattern.programSize() > MAX_PATTERN_STEPS)
    throw new Error(`it has more than ${MAX_PATTERN_STEPS} steps; leave the length to max_length`);
  return (text) => pattern.matches(text);
}
