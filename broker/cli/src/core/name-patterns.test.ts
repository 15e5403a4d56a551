import { expect, it } from 'vitest';
import { nameMatcher } from './name-patterns.js';

it.each([
  ['Extras', 'eXTRAS', true],
  ['Extras', 'Extras 2', false],
  ['*-trailer.*', 'Up (2009)-Trailer.mkv', true],
  ['[draft], {a,b}+\\.mov', '[draft], {a,b}+\\.mov', true],
  ['[ab].mov', 'a.mov', false],
  ['a.mov', 'axmov', false],
  ['a*b', 'a\nb', true],
  ['*b', '*ab', true],
  ['MÄRZ', 'ma\u0308rz', true],
  ['???', 'a\u0308ß🎬', true],
  ['*Σ*', 'οδος', true],
  [`${'*a'.repeat(100)}b`, 'a'.repeat(255), false],
])('the pattern %j against the name %j gives %s', (pattern, name, isMatch) => {
  expect(nameMatcher(['other', pattern])(name)).toBe(isMatch);
});

it('every short pattern matches the same names as its regular expression', () => {
  const words = (letters: string, length: number): string[] =>
    length === 0 ? [''] : ['', ...words(letters, length - 1).flatMap((word) => [...letters].map((end) => word + end))];
  const names = words('ab', 5);
  for (const pattern of words('ab*?', 4)) {
    const expression = new RegExp(`^${pattern.replaceAll('?', '.').replaceAll('*', '.*')}$`);
    expect(names.filter(nameMatcher([pattern])), pattern).toEqual(names.filter((name) => expression.test(name)));
  }
});
