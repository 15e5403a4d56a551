import { expect, test } from 'vitest';
import { inputPathsOf } from './path-arguments.js';

test.each([
  ['textures/', ['/w/textures/'], false],
  ['.', ['/w/.'], false],
  ['/a/link/../b', ['/a/link/../b'], false],
  [2024, ['/w/2024'], false],
  ['[2024]', ['/w/[2024]'], false],
  ['[draft] notes', ['/w/[draft] notes'], false],
  ['["a b", "/c"]', ['/w/a b', '/c'], true],
  [['-a', '["b"]'], ['/w/-a', '/w/["b"]'], true],
  ['[]', [], true],
])('the value %j names %j', (value, paths, isArray) => {
  expect(inputPathsOf('assets', value, '/w')).toEqual({ paths, isArray });
});

test.each([[''], ['a\0b'], [null], [true], [{}], [[['a']]], ['[""]']])('the value %j is refused', (value) => {
  expect(() => inputPathsOf('assets', value, '/w')).toThrow('args.assets must be a path or a JSON array of paths');
});
