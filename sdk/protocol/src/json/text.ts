/**
 * Finds strings, members and sizes in the text of valid JSON, without parsing it. scanner.ts checks whether a text is
 * valid.
 */

const BACKSLASH = 0x5c;

/**
 * Returns the index of the quote that closes the string whose content begins at `start`, or the length of the text. For
 * JSON nested in a JSON string, `slashes` is the number of backslashes before each of the inner JSON's own quotes. A
 * closing quote follows that many backslashes, plus any number of escaped backslashes of the inner JSON.
 */
export function stringEnd(text: string, start: number, slashes = 0): number {
  for (let quote = text.indexOf('"', start); quote >= 0; quote = text.indexOf('"', quote + 1)) {
    let run = 0;
    while (quote - run > start && text.charCodeAt(quote - run - 1) === BACKSLASH) run += 1;
    if (run % (2 * (slashes + 1)) === slashes) return quote;
  }
  return text.length;
}

/**
 * Returns the JSON text of each named member's value, in the order of `names`. `text` is a JSON object, in which a key
 * with escapes never matches. This reads the text once and builds nothing for the other members.
 */
export function memberTexts(text: string, names: readonly string[]): (string | undefined)[] {
  const keys = names.map((name) => `"${name}"`);
  const found: (string | undefined)[] = [];
  let [depth, keyAt, keyLength, valueAt, wanted] = [0, 0, 0, 0, -1];
  const isKey = (key: string): boolean => key.length === keyLength && text.startsWith(key, keyAt);
  for (let at = 0; at < text.length; at++) {
    const unit = text.charCodeAt(at);
    if (unit === 0x22) {
      keyAt = at;
      at = stringEnd(text, at + 1);
      keyLength = at + 1 - keyAt;
    } else if (unit === 0x7b || unit === 0x5b) depth++;
    else if (depth > 1) {
      if (unit === 0x7d || unit === 0x5d) depth--;
    } else if (unit === 0x3a) {
      wanted = keys.findIndex(isKey);
      valueAt = at + 1;
    } else if (wanted >= 0 && (unit === 0x2c || unit === 0x7d)) found[wanted] = text.slice(valueAt, at).trim();
  }
  return found;
}

/**
 * Whether a JSON text has at most `maxLevels` levels of nesting and `maxEntries` entries. A leaf counts as a level. The
 * number of entries is taken as the number of commas outside strings, plus one.
 */
export function isWithin(text: string, maxLevels: number, maxEntries: number = Number.POSITIVE_INFINITY): boolean {
  if (text.length <= maxLevels) return true;
  let depth = 0;
  let commas = 0;
  for (let at = 0; at < text.length; at++) {
    const unit = text.charCodeAt(at);
    if (unit === 0x22) at = stringEnd(text, at + 1);
    else if (unit === 0x7b || unit === 0x5b) {
      if (++depth >= maxLevels && (depth > maxLevels || !isEmptyFrom(text, at + 1))) return false;
    } else if (unit === 0x7d || unit === 0x5d) depth--;
    else if (unit === 0x2c && ++commas >= maxEntries) return false;
  }
  return true;
}

/** Whether the container whose content begins at `from` is empty. */
function isEmptyFrom(text: string, from: number): boolean {
  let at = from;
  while (text.charCodeAt(at) <= 0x20) at++;
  return text.charCodeAt(at) === 0x7d || text.charCodeAt(at) === 0x5d;
}
