import { expect, it } from 'vitest';
import { anyText, readOptions, SESSION_OPTIONS, UsageError } from './options.js';

const table = {
  ...SESSION_OPTIONS,
  tag: { value: 'T', help: '', repeatable: true, read: anyText },
  'no-proxy': { value: 'LIST', help: '', variable: 'SKIPPED', read: anyText },
  fast: { value: '', help: '', isSwitch: true, initial: 'false', read: anyText },
} as const;

it.each([
  [[], { concurrency: 4, tag: [], socket: undefined, 'no-proxy': 'from the variable' }],
  [['--concurrency', '2', '--concurrency=3'], { concurrency: 3 }],
  [['--tag', 'a b', '--tag=--c', '--tag', '', '--tag', '-'], { tag: ['a b', '--c', '', '-'] }],
  [['--no-proxy', 'x'], { 'no-proxy': 'x', fast: 'false' }],
  [['--fast', '--tag', 'a'], { fast: 'true', tag: ['a'] }],
])('reads %j', (argv, values) => {
  expect(readOptions(table, argv, { SKIPPED: 'from the variable' })).toMatchObject(values);
});

it('knows --help and --check', () => {
  expect(['-h', '--help', '--check'].map((flag) => readOptions(table, [flag]))).toEqual(['help', 'help', 'check']);
});

it.each([
  [['--concurency', '2'], 'Did you mean --concurrency?'],
  [['--socket'], '--socket'],
  [['--socket', '--check'], '--socket needs a value'],
  [['--check', '--concurrency', '0'], 'from 1 to 64'],
  [['--fast=false'], 'unknown option'],
  [['stray'], 'too many arguments'],
])('refuses %j', (argv, message) => {
  expect(() => readOptions(table, argv)).toThrow(UsageError);
  expect(() => readOptions(table, argv)).toThrow(message);
});
