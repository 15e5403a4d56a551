/**
 * Matches file names against the patterns of `watch --exclude`. Only `*` and `?` are special, because names often hold
 * brackets and commas. No regular expression is built, because its backtracking could take exponential time.
 */

/** Returns why no file name could match the pattern, if that is so. */
export function patternProblem(pattern: string): string | undefined {
  if (pattern !== '' && !pattern.includes('/')) return undefined;
  const fault = pattern === '' ? 'must not be empty' : 'must not contain a slash';
  return `${fault}, because it matches the name of one file or folder, as "Extras" or "*-trailer.*" does`;
}

/** Returns a function that tells whether any of the patterns matches a whole name, ignoring case. */
export function nameMatcher(patterns: readonly string[]): (name: string) => boolean {
  if (patterns.length === 0) return () => false;
  const folded = patterns.map(foldedCharacters);
  return (name) => {
    const characters = foldedCharacters(name);
    return folded.some((pattern) => matches(pattern, characters));
  };
}

/**
 * Splits a text into case-folded characters. It first normalises to NFC, because macOS stores a letter and its accent
 * as two characters. Each character is folded separately, so `ß`, which becomes `SS`, still matches one `?`.
 */
function foldedCharacters(text: string): string[] {
  return Array.from(text.normalize('NFC'), (character) => character.toLowerCase().toUpperCase());
}

/**
 * Whether the pattern matches the whole name. It backtracks only to the latest `*`, so the number of steps is bounded
 * by the product of the two lengths.
 */
function matches(pattern: readonly string[], name: readonly string[]): boolean {
  let [inPattern, inName] = [0, 0];
  let star: { readonly after: number; end: number } | undefined;
  while (inName < name.length) {
    const wanted = pattern[inPattern];
    if (wanted === '*') {
      inPattern += 1;
      star = { after: inPattern, end: inName };
    } else if (wanted === '?' || wanted === name[inName]) {
      inPattern += 1;
      inName += 1;
    } else if (star === undefined) return false;
    else {
      star.end += 1;
      [inPattern, inName] = [star.after, star.end];
    }
  }
  while (pattern[inPattern] === '*') inPattern += 1;
  return inPattern === pattern.length;
}
