/** Cutting JSON text apart and putting it together again loses nothing. */
import fc from 'fast-check';
import { expect, test } from 'vitest';
import { memberText, RawJson, stringifyWithRaw, utf8Bytes } from './raw-json.js';

const spaced = (text: string): string => text.replaceAll(',', ' ,\n').replaceAll(':', ' : ');

test('every member is found, exactly as written', () => {
  fc.assert(
    fc.property(fc.dictionary(fc.string(), fc.jsonValue({ maxDepth: 3 })), (value) => {
      const text = JSON.stringify(value);
      for (const [key, member] of Object.entries(JSON.parse(text) as object)) {
        expect(memberText(text, key)).toBe(JSON.stringify(member));
      }
    }),
  );
});

test('white space anywhere changes nothing', () => {
  const text = spaced('{"a":[1,2,{"b":null}],"c":"d\\"e","f":-1.5e+3,"g":true}');
  expect(memberText(text, 'a')).toBe('[1 ,\n2 ,\n{"b" : null}]');
  expect(memberText(text, 'g')).toBe('true');
  expect(memberText(text, 'f')).toBe('-1.5e+3');
  expect(memberText(text, 'c')).toBe('"d\\"e"');
});

test('the last of repeated keys counts, escaped keys are read, a missing one is missing', () => {
  expect(memberText('{"a":1,"\\u0061":2}', 'a')).toBe('2');
  expect(memberText('{"a":1}', 'b')).toBeUndefined();
  expect(memberText('[1]', '1')).toBeUndefined();
  expect(memberText('"text"', 'a')).toBeUndefined();
  expect(memberText('{"a\\\\":1,"b":"\\\\"}', 'b')).toBe('"\\\\"');
});

test('a raw member is inserted as it is, undefined members are left out', () => {
  expect(stringifyWithRaw({ a: 1, b: undefined, c: new RawJson('{ "x": 1.0 }') })).toBe('{"a":1,"c":{ "x": 1.0 }}');
});

test('UTF-8 bytes are those of the encoder', () => {
  fc.assert(
    fc.property(fc.string({ unit: 'binary' }), (text) => {
      expect(utf8Bytes(text)).toBe(new TextEncoder().encode(text).length);
    }),
  );
  expect(utf8Bytes('\ud800')).toBe(3);
  for (const tail of ['ü', '€', '😀', '\ud800']) {
    for (let length = 65_531; length <= 65_537; length += 1) {
      const text = 'x'.repeat(length) + tail.repeat(40_000);
      expect(utf8Bytes(text)).toBe(new TextEncoder().encode(text).length);
    }
  }
});
