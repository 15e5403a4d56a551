/**
 * Compares the values of two JSON texts, ignoring key order, whitespace and the spelling of strings and floats.
 * Integers are compared exactly. 1 and 1.0 differ, as they do for Tay.
 */

/**
 * Matches a JSON string or number, so that `tagged` can turn numbers into strings, which keep all their digits when
 * parsed. An unclosed string matches to the end of the text.
 */
const TOKEN = /"(?:[^"\\]|\\[\s\S])*(?:"|$)|-?\d[\d.eE+-]*/g;

function tagged(text: string): unknown {
  return JSON.parse(
    text.replace(TOKEN, (token) => (token.startsWith('"') ? `"s${token.slice(1)}` : `"n${numberText(token)}"`)),
  );
}

/**
 * Returns a number's canonical text. An integer keeps its digits. A float becomes `f` followed by the shortest text of
 * its double, so that 1.0 equals 1.00 but not 1.
 */
function numberText(token: string): string {
  if (!/[.eE]/.test(token)) return token === '-0' ? '0' : token;
  const value = Number(token);
  return `f${Object.is(value, -0) ? '-0' : value}`;
}

/**
 * The longest text that `sameJson` parses. Longer texts count as equal only if they are identical, because parsing them
 * would block the broker.
 */
const MAX_COMPARED = 262_144;

/** Compares two valid JSON texts. */
export function sameJson(a: string, b: string): boolean {
  if (a === b) return true;
  return a.length <= MAX_COMPARED && b.length <= MAX_COMPARED && sameValue(tagged(a), tagged(b));
}

function sameValue(a: unknown, b: unknown): boolean {
  if (a === b) return true;
  if (
    typeof a !== 'object' ||
    typeof b !== 'object' ||
    a === null ||
    b === null ||
    Array.isArray(a) !== Array.isArray(b)
  )
    return false;
  const left = a as Record<string, unknown>;
  const right = b as Record<string, unknown>;
  const keys = Object.keys(left);
  if (keys.length !== Object.keys(right).length) return false;
  return keys.every((key) => Object.hasOwn(right, key) && sameValue(left[key], right[key]));
}
