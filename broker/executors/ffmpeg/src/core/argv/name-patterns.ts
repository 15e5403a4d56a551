/**
 * Matches file names against patterns: numbered pictures, globs, and the `%d`, `%v` and `$Number$` fields of muxers. It
 * builds no regular expression from a pattern, because a remote engine client chooses both patterns and names, and
 * could make one backtrack for ever. It tracks all possible matches at once, in time proportional to the lengths of
 * pattern and name.
 */
import { foldedPath } from './path-rules.js';
import type { Problem } from './verdict.js';

/** One piece of a name pattern: a literal text, a run of characters of one kind, or a set of alternatives. */
export type NamePiece = string | { run: RegExp; min: 0 | 1; max?: 1 } | { ways: readonly (readonly NamePiece[])[] };

const DIGITS: NamePiece = { run: /\d/, min: 1 };
/** A number as `%d` writes it. */
export const NUMBER: NamePiece = { ways: [[DIGITS], ['-', DIGITS]] };
const ANYTHING: NamePiece = { run: /[^/]/, min: 0 };
const SOMETHING: NamePiece = { run: /[^/]/, min: 1 };
const ONE_CHARACTER: NamePiece = { run: /[^/]/, min: 1, max: 1 };

/** Matches any one of these texts. */
export function oneOf(...texts: readonly string[]): NamePiece {
  return { ways: texts.map((text) => [text]) };
}

/** Matches the pieces, or nothing. */
export function maybe(...pieces: readonly NamePiece[]): NamePiece {
  return { ways: [pieces, []] };
}

/** A pattern that matches the names made of its pieces. */
export class NamePattern {
  readonly #pieces: readonly NamePiece[];

  constructor(...pieces: readonly NamePiece[]) {
    this.#pieces = pieces;
  }

  /** Whether the pieces make up the whole name. */
  test(name: string): boolean {
    return ends(name, new Set([0]), this.#pieces).has(name.length);
  }
}

/**
 * Returns all positions in the name where the pieces can end when they begin at one of `starts`. Both sets are in
 * ascending order.
 */
function ends(name: string, starts: ReadonlySet<number>, pieces: readonly NamePiece[]): ReadonlySet<number> {
  let at = starts;
  for (const piece of pieces) {
    if (at.size === 0) return at;
    if (typeof piece === 'string')
      at = new Set([...at].filter((from) => name.startsWith(piece, from)).map((from) => from + piece.length));
    else if ('ways' in piece)
      at = new Set(piece.ways.flatMap((way) => [...ends(name, at, way)]).sort((one, other) => one - other));
    else at = runEnds(name, at, piece.run, piece.min, piece.max ?? Number.POSITIVE_INFINITY);
  }
  return at;
}

function runEnds(name: string, starts: ReadonlySet<number>, run: RegExp, min: number, max: number): Set<number> {
  const found = new Set<number>();
  let to = -1;
  for (const start of starts) {
    if (min === 0) found.add(start);
    // Skip the characters that the scan from an earlier start position has matched, so that the time stays linear.
    for (let at = Math.max(start, to), count = 0; at < name.length && count < max; count++) {
      const character = String.fromCodePoint(name.codePointAt(at) ?? 0);
      if (!run.test(character)) break;
      at += character.length;
      found.add(at);
      if (max > 1) to = at;
    }
  }
  return found;
}

/**
 * Returns a pattern for the file names that a template with `%d` or `%0Nd` produces. The template must have exactly one
 * such field, and no other `%` except the escape `%%`; otherwise the result is undefined.
 */
export function numberPattern(name: string): NamePattern | undefined {
  const [before = '', after, ...more] = name.replaceAll('%%', '\0').split(/%(?:0?\d{1,2})?d/);
  if (after === undefined || more.length > 0 || `${before}${after}`.includes('%')) return undefined;
  return new NamePattern(before.replaceAll('\0', '%'), NUMBER, after.replaceAll('\0', '%'));
}

/** Returns a pattern for a glob of `*` and `?`. Unlike a real glob, it does not exclude names that begin with a dot. */
export function globPattern(name: string): NamePattern {
  const wild: Readonly<Record<string, NamePiece>> = { '*': ANYTHING, '?': ONE_CHARACTER };
  return new NamePattern(...name.split(/([*?])/).map((part) => wild[part] ?? part));
}

/**
 * Returns a pattern for the paths that an output template can produce, or why the template is invalid. Test the pattern
 * against results of `foldedPath`. `letters` are the `%` fields allowed besides `%d`, such as `v` for HLS variants.
 */
export function outputPattern(
  path: string,
  letters: string,
): { ok: true; pattern: NamePattern | undefined } | { ok: false; problem: Problem } {
  const conversions = [...path.replaceAll('%%', '').matchAll(/%(?:0?\d{0,2})([A-Za-z])?/g)];
  for (const one of conversions) {
    const letter = one[1] ?? '';
    if (letter !== 'd' && !(letter !== '' && letters.includes(letter))) {
      return {
        ok: false,
        problem: { rule: 'pattern.output', message: `"${one[0]}" is not allowed in an output name; use %d or %0Nd` },
      };
    }
  }
  const numbers = conversions.filter((one) => one[1] === 'd');
  if (numbers.length > 1)
    return {
      ok: false,
      problem: { rule: 'pattern.output', message: 'an output name may contain one number pattern; remove the others' },
    };
  if (conversions.length === 0) return { ok: true, pattern: undefined };
  const pieces = foldedPath(path)
    .replaceAll('%%', '\0')
    .split(/(%(?:0?\d{0,2})[a-z])/)
    .map((part) => (part.startsWith('%') ? (part.endsWith('d') ? NUMBER : SOMETHING) : part.replaceAll('\0', '%')));
  return { ok: true, pattern: new NamePattern(...pieces) };
}

/** Whether this part of a path may contain a field that a muxer fills in, such as `%d`, `%v` or `$Number$`. */
export function isTemplate(part: string): boolean {
  return /[%$]/.test(part);
}

/** Splits a name from `foldedPath` into pieces, in which `%v`, `%d` and `$Number$` match anything but a slash. */
export function templatePieces(text: string): NamePiece[] {
  return text.split(/(\$[a-z]+(?:%0?\d*[a-z])?\$|%0?\d*[a-z])/).map((part, at) => (at % 2 === 1 ? ANYTHING : part));
}
