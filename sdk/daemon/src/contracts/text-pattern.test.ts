import fc from 'fast-check';
import { expect, test } from 'vitest';
import { TextPattern } from './text-pattern.js';

const ATOMS = [
  'a',
  'b',
  '😀',
  '.',
  '\\d',
  '\\W',
  '\\s',
  '\\n',
  '\\.',
  '\\p{L}',
  '[ab]',
  '[^a\\n]',
  '[0-9é-]',
  '[\\w.]',
];
const COUNTS = ['', '', '*', '+', '?', '*?', '{2}', '{0,2}', '{1,}'];
const texts = fc.string({ unit: fc.constantFrom('a', 'b', '1', '.', '-', ' ', '\n', 'é', '😀'), maxLength: 5 });
const { choice: patterns } = fc.letrec((tie) => ({
  atom: fc.oneof(
    { maxDepth: 2 },
    fc.constantFrom(...ATOMS),
    tie('choice').map((inner) => `(${inner})`),
  ),
  sequence: fc
    .array(fc.tuple(tie('atom'), fc.constantFrom(...COUNTS)), { maxLength: 2 })
    .map((all) => all.flat().join('')),
  choice: fc.array(tie('sequence'), { minLength: 1, maxLength: 2 }).map((all) => all.join('|')),
}));

test('matches what JavaScript matches', () => {
  const verdicts = { true: 0, false: 0 };
  const agrees = fc.property(patterns, fc.array(texts, { minLength: 10 }), fc.boolean(), (inner, all, isAnchored) => {
    const pattern = new TextPattern(isAnchored ? `^${inner}$` : inner);
    for (const text of all) {
      const wanted = new RegExp(`^(?:${inner})$`, 'u').test(text);
      verdicts[wanted] += 1;
      expect(pattern.test(text)).toBe(wanted);
    }
  });
  fc.assert(agrees, { numRuns: 400 });
  expect(Math.min(verdicts.true, verdicts.false)).toBeGreaterThan(500);
});

test('refuses any other source with a SyntaxError, or reads it as JavaScript does', () => {
  const sources = fc.string({ unit: fc.constantFrom(...'ab1,-()[]{}|*+?^$\\.'), maxLength: 7 });
  const agrees = fc.property(sources, texts, (source, text) => {
    let verdicts: boolean[];
    try {
      verdicts = [new TextPattern(source).test(text), new RegExp(`^(?:${source})$`, 'u').test(text)];
    } catch (error) {
      return void expect(error).toBeInstanceOf(SyntaxError);
    }
    expect(verdicts[0]).toBe(verdicts[1]);
  });
  fc.assert(agrees, { numRuns: 2_000 });
});

test.each(['(a+)+b', '(a|a)*b', '(\\w+\\s?)*', '(.*a){12}'])(
  'ends on a text that makes %s backtrack for years',
  (source) => {
    expect(new TextPattern(source).test(`${'a'.repeat(16_383)}!`)).toBe(false);
  },
);

test.each([
  ['(?=a)', 'lookaround'],
  ['(a)\\1', 'has \\1, but supports only'],
  ['*.png', 'misplaced "*"'],
  ['[[:alpha:]]', 'write a class'],
  ['[z-a]', 'has a range from "z"'],
  ['((){999}){999}', 'more than 1000 steps'],
  ['a{999999999}', 'leave the length to max_length'],
])('refuses %s', (source, message) => {
  expect(() => new TextPattern(source)).toThrow(message);
});
