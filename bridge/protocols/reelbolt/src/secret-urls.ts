/**
 * Removes URLs that may be secrets from op arguments before these are stored or logged. The rest of the text stays as
 * it is.
 *
 * A presigned URL is a bearer secret (Presigned URLs and object storage). It belongs under `url`, `putUrl` or
 * `manifest[].url`. A mistaken engine may put one elsewhere, for example into an argv. So every value of the keys `url`
 * and `putUrl` is withheld. So is every shorter text that holds a URL with a query or with user information. The
 * executor gets all of them back, so withholding too much costs nothing.
 */
import { skipSpace, stringEnd } from './raw-json.js';

/** A longer text, in characters of its JSON literal, is a file and not a URL. */
const MAX_LOOKALIKE = 16_384;

/** `"putUrl"` with each character escaped as `\uXXXX`. */
const MAX_KEY_LITERAL = 2 + 6 * 'putUrl'.length;

const COLON = 0x3a;
const QUOTE = 0x22;
const SECRET_KEYS: ReadonlySet<string> = new Set(['url', 'putUrl']);

/** Arguments without any of these hold nothing to withhold. Behind an escape there may be anything. */
const HINTS = ['\\', '://', '"url"', '"putUrl"'];

/** The number of a reference that the arguments already mention, after its prefix. */
const MENTIONED = /^s(\d{1,6})(?!\d)/;

/** The arguments with references, and the withheld texts by name. */
export type WithheldArgs = { readonly text: string; readonly secrets: Readonly<Record<string, string>> };

type Place = { readonly start: number; readonly end: number; readonly value: string; readonly isExpected: boolean };

function unquoted(literal: string): string {
  return literal.includes('\\') ? String(JSON.parse(literal)) : literal.slice(1, -1);
}

/** Whether a URL with a query or with user information stands in `text`. Looks at each run without blanks once. */
function holdsSecretUrl(text: string): boolean {
  return text.split(/\s/).some((run) => {
    const at = run.indexOf('://');
    return at >= 0 && (run.includes('?', at) || run.includes('@', at));
  });
}

/** The string values to withhold, in the order of the text. One pass, no stack. Null: too many. */
function secretPlaces(text: string, maxSecrets: number): Place[] | null {
  let places: Place[] = [];
  let expected = 0;
  let expectedAt = -1;
  let withLookalikes = true;
  let end = 0;
  for (let start = text.indexOf('"'); start >= 0; start = text.indexOf('"', end)) {
    end = stringEnd(text, start);
    const after = skipSpace(text, end);
    if (text.charCodeAt(after) === COLON) {
      const isSecret = end - start <= MAX_KEY_LITERAL && SECRET_KEYS.has(unquoted(text.slice(start, end)));
      const valueAt = isSecret ? skipSpace(text, after + 1) : -1;
      expectedAt = text.charCodeAt(valueAt) === QUOTE ? valueAt : -1;
      continue;
    }
    const isExpected = start === expectedAt;
    if (!isExpected && (!withLookalikes || end - start > MAX_LOOKALIKE)) continue;
    const literal = text.slice(start, end);
    if (!isExpected && !/:|\\u/.test(literal)) continue;
    const value = unquoted(literal);
    if (!isExpected && !holdsSecretUrl(value)) continue;
    places.push({ start, end, value, isExpected });
    if (isExpected) expected += 1;
    if (expected > maxSecrets) return null;
    if (places.length > maxSecrets) {
      withLookalikes = false;
      places = places.filter((place) => place.isExpected);
    }
  }
  return places;
}

/**
 * Replaces each text that may be a secret in `argsText` (the JSON text of an object) by `"<prefix><name>"`.
 * Names are `s0`, `s1`, … in the order of the text. A name that the arguments already mention is skipped, so no
 * argument is filled in by accident. Null: more than `maxSecrets` texts stand under `url` and `putUrl`.
 */
export function replaceSecretUrls(argsText: string, prefix: string, maxSecrets: number): WithheldArgs | null {
  if (!HINTS.some((hint) => argsText.includes(hint))) return { text: argsText, secrets: {} };
  const places = secretPlaces(argsText, maxSecrets);
  if (places === null) return null;
  if (places.length === 0) return { text: argsText, secrets: {} };
  const secrets: Record<string, string> = {};
  const mentioned = new Set(argsText.split(prefix).map((rest) => MENTIONED.exec(rest)?.[1]));
  let number = 0;
  let at = 0;
  let text = '';
  for (const place of places) {
    while (mentioned.has(String(number))) number += 1;
    const name = `s${number}`;
    number += 1;
    secrets[name] = place.value;
    text += `${argsText.slice(at, place.start)}"${prefix}${name}"`;
    at = place.end;
  }
  return { text: text + argsText.slice(at), secrets };
}
