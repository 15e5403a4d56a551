import { expect, test } from 'vitest';
import { readList } from './input-list.js';

const RULES = { task: 'render', names: ['assets'], packBytes: [10], maxFiles: 4, maxBytes: 15 };
const file = (path: string, more = {}) => ({
  path,
  bytes: 4,
  pack: 0,
  offset: 6,
  mtimeMs: 0,
  executable: false,
  ...more,
});
const GOOD = { args: { file: 'a/.é b', assets: ['a'] }, folders: ['a'], files: [file('a/.é b'), file('-x\n\\')] };
const read = (change: object) => readList(JSON.stringify({ ...GOOD, ...change }), RULES);

test('names are data, whatever characters they have', () => {
  expect(read({})).toEqual(GOOD);
});

test('a list at the limit is read, also if its names look like JSON', () => {
  const paths = Array.from({ length: 2_000 }, (_, at) => `${at}\\",[{,"\\`);
  const list = { args: { assets: paths }, folders: [], files: paths.map((path) => file(path, { bytes: 0 })) };
  expect(readList(JSON.stringify(list), { ...RULES, maxFiles: 2_000 })).toEqual(list);
});

test.each(['', '/etc', '..', 'a/../b', 'a/.', 'a//b', 'a/', 'a\0', 'a\ud800'])('the name %j is refused', (path) => {
  expect(() => read({ files: [file(path)] })).toThrow('has an unsafe name');
  expect(() => read({ folders: ['a', path] })).toThrow('has an unsafe name');
});

test.each([
  ['is listed twice', { files: [file('a')] }],
  ['without its folder', { files: [file('b/c')] }],
  ['without its folder', { files: [file('b'), file('b/c')] }],
  ['a name of more than 255 bytes', { files: [file('é'.repeat(128))] }],
  ['more than 128 folders deep', { files: [file(`${'a/'.repeat(128)}a`)] }],
  ['the content of the input "b" has not arrived', { files: [file('b', { offset: 7 })] }],
  ['the content of the input "b" has not arrived', { files: [file('b', { pack: 1, offset: 0 })] }],
  ['the input "../b" has not arrived', { args: { assets: '../b' } }],
  ['the input "" has not arrived', { args: { assets: '' } }],
  ['more than 4 files and folders; raise max_input_files on this host', { folders: ['a', 'b', 'c'] }],
  ['more than 4 files and folders', { args: { assets: ['a', 'a', 'a', 'a', 'a'] } }],
  ['more than 4 files and folders', { files: Array(2_000).fill({}) }],
  ['more than 4 files and folders', { unknown: JSON.parse('['.repeat(2_000) + ']'.repeat(2_000)) }],
  ['more than 15 bytes', { files: [file('b', { bytes: 8, offset: 0 }), file('c', { bytes: 8, offset: 0 })] }],
  ['render takes no input "out"', { args: { out: 'a' } }],
  ['render takes only one regular file as file', { args: { file: 'a' } }],
  ['render takes only one regular file as file', { args: { file: ['a/.é b'] } }],
  ['cannot be read', { files: [file('b', { bytes: -1 })] }],
  ['cannot be read', { links: [] }],
])('a list is refused: %s', (message, change) => {
  expect(() => read(change)).toThrow(message);
});
