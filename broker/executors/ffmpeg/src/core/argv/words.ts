/**
 * Checks the number and the length of an argv's words. A word may contain no NUL (C strings end there), and no half of
 * a surrogate pair (ffmpeg would get another character).
 */
import { MAX_GRAPH_CHARACTERS } from '@reelhost/media/filtergraph';
import { isWellFormed, utf8Bytes } from '@reelhost/sdk/unicode';
import { isGraphOption } from './graph-options.js';
import { type Denial, denial } from './verdict.js';

/** The maximum number of words in an argv. */
export const MAX_WORDS = 512;
/** An argv may have this many words for each `-i`, if that total is higher than MAX_WORDS. */
export const WORDS_PER_INPUT = 16;
/** Longest word in UTF-8 bytes, except for a filtergraph. */
export const MAX_WORD_BYTES = 65_536;
/**
 * The maximum UTF-8 bytes of all words except filtergraphs. With the added whitelists, the words fit into the 2 MiB of
 * a command line on Linux. demand.ts bounds the filtergraphs.
 */
export const MAX_ARGV_BYTES = 524_288;

/** Returns a denial if the argv or one of its words breaks these limits. */
export function checkWords(argv: readonly string[]): Denial | undefined {
  if (argv.length === 0)
    return denial({ rule: 'argv.empty', message: 'the argv is empty; add inputs and outputs' }, -1, '');
  const maxWords = Math.max(MAX_WORDS, WORDS_PER_INPUT * argv.filter((word) => word === '-i').length);
  if (argv.length > maxWords)
    return denial(
      {
        rule: 'argv.words',
        message: `an argv with these inputs may have ${maxWords} words, this one has ${argv.length}; split the work`,
      },
      -1,
      '',
    );
  let total = 0;
  for (const [index, word] of argv.entries()) {
    if (word.includes('\0'))
      return denial({ rule: 'argv.nul', message: 'a word may not contain a NUL character; remove it' }, index, word);
    if (!isWellFormed(word))
      return denial(
        { rule: 'argv.unicode', message: 'the word is not valid Unicode; it contains half of a surrogate pair' },
        index,
        word,
      );
    const bytes = utf8Bytes(word);
    const isGraph = isGraphOption(argv[index - 1] ?? '');
    const maxBytes = isGraph ? MAX_GRAPH_CHARACTERS : MAX_WORD_BYTES;
    if (bytes > maxBytes)
      return denial(
        { rule: 'argv.bytes', message: `this word may have ${maxBytes} bytes, and has ${bytes}; shorten it` },
        index,
        word,
      );
    if (!isGraph) total += bytes + 1;
  }
  if (total > MAX_ARGV_BYTES)
    return denial(
      { rule: 'argv.bytes', message: `an argv may have ${MAX_ARGV_BYTES} bytes, this one has ${total}; shorten it` },
      -1,
      '',
    );
  return undefined;
}
