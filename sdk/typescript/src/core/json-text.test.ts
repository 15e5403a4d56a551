/** Values that can be sent as JSON, and the name of the part that cannot. */
import { raw } from '@reelhost/protocol';
import { expect, test } from 'vitest';
import { jsonTextOf } from './json-text.js';

const itself: unknown[] = [];
itself.push(itself);

test.each([
  ['JSON', { a: [1, null, 'ä😀', { 'b c': true }], none: undefined }, null],
  ['a date', { at: new Date(0) }, null],
  ['an object without a prototype', Object.create(null), null],
  ['NaN', { peaks: [1, 2, Number.NaN] }, '$.peaks[2] is NaN'],
  ['infinity', { 'my gain': Number.NEGATIVE_INFINITY }, '$["my gain"] is -Infinity'],
  ['a Map', { a: new Map([[1, 2]]) }, '$.a is a Map'],
  ['bytes', new Uint8Array(3), '$ is a Uint8Array'],
  ['a promise that nobody awaited', [Promise.resolve()], '$[0] is a Promise'],
  ['a BigInt', 2n, '$ is a BigInt: return its text, or the whole result with raw()'],
  ['a function', { f: () => 1 }, '$.f is a function'],
  ['a key that is no UTF-8', { a: { '\ud800': 1 } }, '$.a has the key "\\ud800" with half a surrogate pair'],
])('%s', (_name, value, fault) => {
  expect(jsonTextOf(value)).toEqual(fault === null ? { text: JSON.stringify(value) } : { fault });
});

test('a value that contains itself is refused with its path', () => {
  expect(jsonTextOf({ a: itself })).toHaveProperty(
    'fault',
    expect.stringMatching(/^\$\.a(\[0\])+ is nested too deeply, or contains itself$/),
  );
});

test('half a surrogate pair in a string becomes U+FFFD, and undefined becomes null', () => {
  expect(jsonTextOf({ log: 'a\ud800b', whole: '😀' })).toEqual({ text: '{"log":"a\ufffdb","whole":"😀"}' });
  expect(jsonTextOf(undefined)).toEqual({ text: 'null' });
});

test('raw JSON keeps its text at any depth, and nothing else is taken for it', () => {
  const value = { a: ['\ud800', '"\\ud800"', raw('1.0')], b: { text: '1' }, c: raw('"$&"') };
  expect(jsonTextOf(value)).toEqual({ text: '{"a":["\ufffd","\\"\\\\ud800\\"",1.0],"b":{"text":"1"},"c":"$&"}' });
});

test('a typed array of numbers is an array, and a Buffer keeps its own form', () => {
  const text = '[[0.5,1],{"type":"Buffer","data":[7]}]';
  expect(jsonTextOf([Float32Array.of(0.5, 1), Buffer.of(7)])).toEqual({ text });
  expect(jsonTextOf(Float32Array.of(Number.NaN))).toEqual({ fault: '$[0] is NaN' });
});
