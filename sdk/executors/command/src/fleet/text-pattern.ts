/**
 * The `pattern` of an offered text. A stranger chooses the text, so it never meets JavaScript's engine, which backtracks.
 * RE2 needs a time that is at most the length of the text times the size of the pattern.
 */
import { RE2JS } from 're2js';

/** Of a pattern whose repetitions are written out. */
const MAX_PATTERN_STEPS = 1_000;

/** Returns a test of whether a whole text matches. @throws Error that says what is wrong with the pattern */
export function matcherOf(source: string): (text: string) => boolean {
  const pattern = RE2JS.compile(source);
  if (pattern.programSize() > MAX_PATTERN_STEPS)
    throw new Error(`it has more than ${MAX_PATTERN_STEPS} steps; leave the length to max_length`);
  return (text) => pattern.matches(text);
}
