import { execFileSync } from 'node:child_process';
import { commandLine } from '@reelhost/protocol/internal';
import fc from 'fast-check';
import { expect, test } from 'vitest';
import { commandWords } from './command-words.js';

const AWKWARD = [...' \t\n\r\'"\\$`#~*;|&(){}x41n=-é\u0001\u007f\u0085\u00a0\u2028\ufeff’😀'];
const character = fc.oneof(fc.constantFrom(...AWKWARD), fc.string({ unit: 'binary', minLength: 1, maxLength: 1 }));
const word = fc.string({ unit: character }).map((text) => text.replaceAll('\0', ''));

test('a printed command is one line, and parses back to the same words', () => {
  const property = fc.property(fc.array(word), (words) => {
    expect(commandLine(words)).not.toMatch(/[\r\n]/);
    expect(commandWords(commandLine(words))).toEqual(words);
  });
  fc.assert(property, { numRuns: 2000 });
});

test('a typed line that is accepted has the words that bash finds in it', () => {
  const pieces = [...' \t\'\'""\\$an#~=é;', "$'", '\\n', '\\x41', '\\xc3\\xa9'];
  const typed = fc.sample(fc.string({ unit: fc.constantFrom(...pieces), maxLength: 8 }), 4000);
  const accepted = typed.flatMap((line) => {
    try {
      return [{ line, words: commandWords(line) }];
    } catch (error) {
      expect(error).toBeInstanceOf(SyntaxError);
      return [];
    }
  });
  expect(accepted.length).toBeGreaterThan(500);
  // With this HOME, the `~` that bash expands in `a=~` stays as it is.
  const input = `HOME='~'\n${accepted.map(({ line }) => `printf '%s\\0' - ${line}\nprintf '\\1'\n`).join('')}`;
  const found = execFileSync('bash', { input, encoding: 'utf8' }).split('\u0001').slice(0, -1);
  expect(accepted.map(({ words }) => words)).toEqual(found.map((text) => text.split('\0').slice(1, -1)));
});

test('brackets that a shell takes as text need no quotes', () => {
  const words = ['[', ']', 'a[]', '{}', '{uses.gpu},{after.id}', 'a,b}', '{a,', '../{x}'];
  expect(commandWords(words.join(' '))).toEqual(words);
  expect(commandWords(`{a','b} '['ab] \\?`)).toEqual(['{a,b}', '[ab]', '?']);
});

test.each([
  ['make && make install', "no shell reads the & here; put it in single quotes, or write: sh -c '…'"],
  ['echo a > b', 'the > here'],
  ['echo "$HOME"', 'the $ here'],
  ['echo $(date)', 'the $ here'],
  ['rm *.tmp', 'the * here'],
  ['rm a?', 'the ? here'],
  ["rm x['a'b]", 'the […] here'],
  ['echo {a,{b}}', 'the {…} here'],
  ['echo {1..3}', 'the {…} here'],
  ['ls ~/x', 'the ~ here'],
  ['paint #fff', 'the # here'],
  ["echo 'a", 'a quote is not closed'],
  ["echo $'a\\'", 'a quote is not closed'],
  ['echo a \\', 'must be on one line'],
  ['echo “a b”', 'curly quote'],
  ['echo a\u00a0b', 'U+00A0'],
  ["echo $'\\x00'", 'NUL'],
  ["echo $'\\xff'", 'not UTF-8'],
  ["echo $'\\101'", '\\1 is unknown'],
])('%s is refused', (line, message) => {
  expect(() => commandWords(line)).toThrow(message);
});
