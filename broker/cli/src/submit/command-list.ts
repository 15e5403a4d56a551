/**
 * Reads the file of `submit --batch`, as xargs would. The words of each line are appended to the command, if there is
 * one. If the command contains `{}`, the whole line replaces the `{}` instead. Quotes work as in a shell, but nothing
 * is expanded.
 */
import { CommandError, usage } from '../exit-codes.js';
import { filledLines } from './arguments.js';

/** In a batch, this placeholder is replaced by the text of a line. */
export const LINE_PLACEHOLDER = '{}';
const MAX_ERRORS_SHOWN = 5;

/** Matches spaces, a quoted text, an escaped character, or any other character. */
const TOKEN = /([ \t]+)|'([^']*)'|"((?:[^"\\]|\\.)*)"|\\(.)|(.)/gsu;
const NO_SHELL = `needs a shell; write sh -c '…', or put it in single quotes`;

/**
 * Maps each line that is not blank. `read` returns undefined to skip one.
 * @throws CommandError usage, which names the first lines for which `read` has thrown a `CommandError`
 */
export function mapLines<T>(text: string, read: (text: string, line: number) => T | undefined): T[] {
  const results: T[] = [];
  const errors: string[] = [];
  for (const [line, content] of filledLines(text)) {
    try {
      // `trim` also removes the byte order marks of concatenated files.
      const result = read(content.trim(), line);
      if (result !== undefined) results.push(result);
    } catch (error) {
      if (!(error instanceof CommandError)) throw error;
      if (errors.push(`line ${line}: ${error.message}`) === MAX_ERRORS_SHOWN) break;
    }
  }
  if (errors.length > 0) throw usage([...errors, 'No job was submitted.'].join('\n'));
  return results;
}

/**
 * Splits a line into words as a shell would, and drops a `#` comment.
 * @throws CommandError usage for syntax that a shell would interpret, such as `|`, `$` or `*`
 */
export function splitWords(line: string): string[] {
  const words: string[] = [];
  let word: string | undefined;
  let braces: 'none' | 'open' | 'list' = 'none';
  for (const { 1: space, 2: single, 3: double, 4: escaped, 5: plain, index } of line.matchAll(TOKEN)) {
    if (space !== undefined) {
      if (word !== undefined) words.push(word);
      [word, braces] = [undefined, 'none'];
      continue;
    }
    if (plain === '#' && word === undefined) break;
    if (plain !== undefined) requireLiteral(plain, word === undefined);
    if (plain === '}' && braces === 'list') throw usage(`a list in braces ${NO_SHELL}`);
    if (plain === '{' || plain === '}') braces = plain === '{' ? 'open' : 'none';
    else if (braces === 'open' && (plain === ',' || line.startsWith('..', index))) braces = 'list';
    word = (word ?? '') + (single ?? escaped ?? plain ?? unescaped(double ?? ''));
  }
  return word === undefined ? words : [...words, word];
}

function requireLiteral(character: string, beginsWord: boolean): void {
  if (character === "'" || character === '"') throw usage(`the quote ${character} is not closed`);
  if (character === '\\') throw usage('a backslash cannot continue a line; write each job on one line');
  if (/[\u2018-\u201f]/.test(character)) throw usage(`${character} is a curved quote; use straight quotes`);
  if (/[\s\u200b]/.test(character))
    throw usage('it has a space that is not an ordinary one; type it again, or quote it');
  if (beginsWord && /[\u2010-\u2015\u2212]/.test(character))
    throw usage(`${character} is not a hyphen; type - or --, or quote it`);
  if (/[|&;<>()$`*]/.test(character) || (beginsWord && character === '~')) throw usage(`${character} ${NO_SHELL}`);
}

/** Removes the escapes from the text between double quotes, and rejects an unescaped `$` or backtick. */
function unescaped(text: string): string {
  return text.replace(/\\(["\\$`])|[$`]/g, (found, escaped: string | undefined) => {
    if (escaped === undefined) throw usage(`${found} ${NO_SHELL}`);
    return escaped;
  });
}
