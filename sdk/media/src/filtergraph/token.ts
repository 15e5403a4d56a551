/**
 * Splits strings into tokens exactly as ffmpeg does (av_get_token, av_opt_get_key_value), with the same quotes,
 * escapes, whitespace and delimiters. It only parses, and does not decide which values a job may use.
 */

const BLANKS = ' \n\t\r';

/** A read position in a string. The functions of this file advance `at`. */
export type Cursor = { readonly text: string; at: number };

/** Skips what ffmpeg calls whitespace. */
export function skipBlanks(cursor: Cursor): void {
  while (cursor.at < cursor.text.length && BLANKS.includes(cursor.text.charAt(cursor.at))) cursor.at++;
}

/** One token. `unterminated` means that a quote in it is not closed, which ffmpeg accepts and we refuse. */
export type Token = { value: string; unterminated: boolean };

/**
 * Reads a token as av_get_token does. It unescapes the text before the first unquoted character of `ends`, and trims
 * whitespace that is neither quoted nor escaped. A backslash at the very end of the text stands for itself.
 */
export function readToken(cursor: Cursor, ends: string): Token {
  const { text } = cursor;
  skipBlanks(cursor);
  let out = '';
  let protectedLength = 0;
  let unterminated = false;
  while (cursor.at < text.length && !ends.includes(text.charAt(cursor.at))) {
    const c = text.charAt(cursor.at++);
    if (c === '\\' && cursor.at < text.length) {
      out += text.charAt(cursor.at++);
      protectedLength = out.length;
    } else if (c === "'") {
      while (cursor.at < text.length && text.charAt(cursor.at) !== "'") out += text.charAt(cursor.at++);
      if (cursor.at < text.length) {
        cursor.at++;
        protectedLength = out.length;
      } else {
        unterminated = true;
      }
    } else {
      out += c;
    }
  }
  let length = out.length;
  while (length > protectedLength && BLANKS.includes(out.charAt(length - 1))) length--;
  return { value: out.slice(0, length), unterminated };
}

/** One `key=value`, or a value without a key. */
export type Pair = { key: string | undefined; value: string; unterminated: boolean };

const KEY_CHARACTER = /[A-Za-z0-9\-_/.]/;

/**
 * Splits `text` at `separator` into pairs, as ffmpeg's av_opt_get_key_value does. A piece that does not begin with
 * `key=` is a value without a key.
 */
export function readPairs(text: string, separator: string, equals = '='): Pair[] {
  const cursor: Cursor = { text, at: 0 };
  const pairs: Pair[] = [];
  while (cursor.at < text.length) {
    const key = readKey(cursor, equals);
    const token = readToken(cursor, separator);
    pairs.push({ key, value: token.value, unterminated: token.unterminated });
    if (cursor.at < text.length) cursor.at++;
  }
  return pairs;
}

function readKey(cursor: Cursor, equals: string): string | undefined {
  const probe: Cursor = { text: cursor.text, at: cursor.at };
  skipBlanks(probe);
  const start = probe.at;
  while (probe.at < probe.text.length && KEY_CHARACTER.test(probe.text.charAt(probe.at))) probe.at++;
  const end = probe.at;
  skipBlanks(probe);
  if (probe.at >= probe.text.length || !equals.includes(probe.text.charAt(probe.at))) return undefined;
  cursor.at = probe.at + 1;
  return probe.text.slice(start, end);
}
