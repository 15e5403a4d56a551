import { expect, it } from 'vitest';
import { readManifest } from './manifest.js';

const read = (paths) => readManifest(paths.map((path) => ({ path })));

it.each([[['src/a.ts', 'src/b.ts', 'src-a', 'src.b/a']], [[]]])('accepts %j', (paths) =>
  expect(read(paths)).toHaveLength(paths.length),
);

it.each([
  [['a', 'a-b', 'a/b'], 'a file and a folder'],
  [['a/b/c', 'a'], 'a file and a folder'],
  [['.'], 'workspace itself'],
  [['/etc/passwd'], 'absolute'],
  [['a/../../b'], '".."'],
])('refuses %j', (paths, reason) => expect(read(paths)).toContain(reason));

it('takes the last of several spellings of a path', () =>
  expect(read(['./a/b', 'a/b', 'c', 'a/./b'])).toEqual([{ path: 'a/./b' }, { path: 'c' }]));
