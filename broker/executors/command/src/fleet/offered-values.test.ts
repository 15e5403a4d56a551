import fc from 'fast-check';
import { expect, test } from 'vitest';
import { fillArguments, parseValues } from '../program/arguments.js';
import { allowedValues } from './offered-values.js';

const ranges = { frame: { min: -5, max: 1_000, isWhole: true }, mix: { min: 0, max: 1, isWhole: false } };
const prose = { prompt: { maxLength: 20 }, name: { maxLength: 3, pattern: '[a-z😀]+' } };
const offer = {
  task: 't',
  offer_args: { g: [0.5, 1], id: ['007', 7], on: [true], ...ranges, ...prose },
  inputs: ['assets'],
};
const allowed = (name, value) => allowedValues(offer, { [name]: value })[name];

test.each([
  ['g', '1.0', 1],
  ['g', '.50', 0.5],
  ['id', '007', '007'],
  ['id', '07', 7],
  ['on', 'true', true],
  ['frame', '007', 7],
  ['frame', '1e3', 1_000],
  ['frame', '17.0', 17],
  ['frame', '-5', -5],
  ['frame', '-0', 0],
  ['mix', '0.25', 0.25],
  ['prompt', '007', '007'],
  ['prompt', '["a"]', '["a"]'],
  ['prompt', 'a\r\n\tb', 'a\r\n\tb'],
  ['prompt', '', ''],
  ['name', '😀😀😀', '😀😀😀'],
])('gives %s=%j to the task as %j', (name, value, wanted) => {
  expect(allowed(name, value)).toBe(wanted);
});

test.each([
  ...['1001', '-6', '1.5', '', ' 1', '1\n', '0x10', '1_0', '1,5', 'NaN', '1e999', '1..250', '٣', true, null, [1]].map(
    (value) => ['frame', value, 'only whole numbers from -5 to 1000'],
  ),
  ['mix', 1.01, 'does not allow mix=1.01, only numbers from 0 to 1'],
  ['g', true, 'only 0.5, 1'],
  ['g', [1], 'only 0.5, 1'],
  ['prompt', 'x'.repeat(21), 'it has 21 characters, but max_length in offer_args is 20'],
  ['prompt', 'a\0b', 'U+0000'],
  ['prompt', '\u001b[2J', 'U+001B'],
  ['prompt', '\ud83d', 'U+D83D'],
  ['prompt', 1, 'must be text'],
  ['prompt', ['a'], 'must be text'],
  ['name', 'a\n', 'does not match [a-z😀]+'],
  ['assets', '/etc', "add it to inputs in the sender's"],
  ['constructor', 'a', 'only file, out, assets, g, id, on, frame, mix, prompt, name'],
])('refuses %s=%j', (name, value, message) => {
  expect(() => allowed(name, value)).toThrow(expect.objectContaining({ code: 'invalid_args' }));
  expect(() => allowed(name, value)).toThrow(message);
});

test('takes a number and its text exactly if it lies in the range', () => {
  const numbers = fc.oneof(fc.integer({ min: -20, max: 1_020 }), fc.double({ min: -2, max: 2, noNaN: true }));
  const property = fc.property(numbers, fc.boolean(), (number, isText) => {
    for (const [name, { min, max, isWhole }] of Object.entries(ranges)) {
      const read = () => allowed(name, isText ? String(number) : number);
      if (number >= min && number <= max && !(isWhole && number % 1)) expect(read() === number).toBe(true);
      else expect(read).toThrow('does not allow');
    }
  });
  fc.assert(property);
});

test('text reaches the program unchanged and as one argument, which is never an option', () => {
  const pieces = ['-', '{out}', '{file:path}', '{uses.gpu}', '1.0', '"', '\\', ' ', '\n', '$&', '😀', '[', 'null'];
  const texts = fc.string({ unit: fc.constantFrom(...pieces), maxLength: 4 }).filter((text) => text.length <= 20);
  const property = fc.property(texts, (prompt) => {
    const values = parseValues(JSON.stringify({ ...allowedValues(offer, { prompt }), out: '/o', file: '/f' }));
    expect(fillArguments(['--p={prompt}'], values, '/')).toEqual([`--p=${prompt}`]);
    if (prompt.startsWith('-')) expect(() => fillArguments(['{prompt}'], values, '/')).toThrow('as an option');
    else expect(fillArguments(['{prompt}'], values, '/')).toEqual([prompt]);
  });
  fc.assert(property, { numRuns: 300 });
});
