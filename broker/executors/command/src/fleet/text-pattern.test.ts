import { expect, test } from 'vitest';
import { matcherOf } from './text-pattern.js';

test.each([
  ['[a-z]+', 'abc', true],
  ['[a-z]+', 'abc -x', false],
  ['^[a-z]+$', 'abc\n', false],
  ['a|b', 'ab', false],
  ['.', '😀', true],
  ['.*', 'two\nlines', false],
  ['\\w+', 'é', false],
  ['\\p{L}+', 'é', true],
])('%s matches the whole of %j: %s', (source, text, isMatch) => {
  expect(matcherOf(source)(text)).toBe(isMatch);
});

test.each(['(a+)+b', '(a|a)*b', '(\\w+\\s?)*', '(.*a){12}'])(
  'ends on a text that makes %s backtrack for years',
  (source) => {
    expect(matcherOf(source)(`${'a'.repeat(16_383)}!`)).toBe(false);
  },
);

test.each([
  ['(?=a)', 'unsupported Perl syntax'],
  ['(a)\\1', 'invalid escape sequence'],
  ['*.png', 'missing argument to repetition operator'],
  ['(.*a){1000}', 'more than 1000 steps; leave the length to max_length'],
])('refuses %s', (source, message) => {
  expect(() => matcherOf(source)).toThrow(message);
});
