import { offerStates } from '@reelhost/daemon/tasks/offers';
import { expect, test } from 'vitest';
import { describeOffer } from '../status/offers.js';
import { offersOf } from '../up/plan/executor-plan.js';
import { checkConfig } from './config.js';

const places = { mode: 'user' as const, config: '/etc/r/config.toml', stateDir: '/var/r', socket: '/run/r/tay.sock' };

function offerWith(entry: string, { word = '{v}', more = 'sandbox = false' } = {}) {
  const task = `[[task]]\nname = "t"\ncommand = ["x", "${word}"]\nidempotent = true\noffer = true\n${more}\n`;
  return offerStates(offersOf(checkConfig(`${task}offer_args = { v = ${entry} }`, places)), [])[0];
}

test.each([
  ['[1, "a"]', '1, a'],
  ['{ min = 1, max = 100_000 }', 'whole numbers from 1 to 100000'],
  ['{ min = 0.0, max = 1.0 }', 'numbers from 0 to 1'],
  ['{ min = -1, max = 0.5 }', 'numbers from -1 to 0.5'],
  ['{ max_length = 200 }', 'text of up to 200 characters'],
  ["{ max_length = 9, pattern = '\\w+' }", 'text of up to 9 characters that matches \\w+'],
])('offers %s', (entry, described) => {
  expect(describeOffer(offerWith(entry))).toBe(`task t (v: ${described}), without a sandbox`);
});

test('keeps ranges and text out of args, whose values are lists in status --json', () => {
  const executor = '[[executor]]\nname = "own"\ncommand = ["x"]\noffer = ["t"]\n[executor.offer_args]\n';
  const [offer] = offerStates(
    offersOf(checkConfig(`${executor}a = [1]\nb.min = 1\nb.max = 2\nc = { max_length = 3 }`, places)),
    [],
  );
  const { args, ranges, texts } = offer;
  expect([args, ranges, texts]).toEqual([
    { a: [1] },
    { b: { min: 1, max: 2, isWhole: true } },
    { c: { maxLength: 3 } },
  ]);
});

test.each([
  ['{ min = 1 }', 'v.max: must be a number, without quotes; a range needs both'],
  ['{ min = "1", max = 2 }', 'v.min: must be a number'],
  ['{ min = 1, max = inf }', 'v.max: must be a number'],
  ['{ min = 2, max = 1 }', 'v: min must not be above max'],
  ['{ min = 1, max = 9, step = 2 }', 'v.step: unknown key; a range has min and max'],
  ['{ maxlength = 9 }', 'v.maxlength: unknown key; did you mean max_length?'],
  ['{ min = 1, max_length = 9 }', 'v: must be a list such as'],
  ['{}', 'v: must be a list such as'],
  ['[]', 'v: must be a list of the allowed values'],
  ['{ pattern = "a" }', 'v.max_length: must be a whole number from 1 to 16384'],
  ['{ max_length = 16385 }', 'v.max_length: must be a whole number'],
])('refuses %s', (entry, message) => {
  expect(() => offerWith(entry)).toThrow(`task[0].offer_args.${message}`);
});

test.each([
  ['', false],
  ['sandbox = false', true],
  ['sandbox = true', true],
  ['sandbox = { read = ["/opt"] }', true],
])('a task with %j is offered: %s', (more, isOffered) => {
  for (const entry of ['[1]', '{ max_length = 9 }']) expect(offerWith(entry, { more }) !== undefined).toBe(isOffered);
});

test.each(['{v:path}', '{out}-{v}.png', '/models/{v}', '--model=models/en-{v}.bin'])(
  'needs a pattern for %s',
  (word) => {
    expect(() => offerWith('{ max_length = 9 }', { word })).toThrow('{v} is part of a path');
    expect(offerWith('{ max_length = 9, pattern = "[a-z]+" }', { word }).texts).toBeDefined();
  },
);
