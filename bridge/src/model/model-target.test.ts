import { expect, test } from 'vitest';
import { loopbackOnly, modelTarget } from './model-target.js';

test.each([
  ['http://127.0.0.1:11434', 'http://127.0.0.1:11434'],
  ['http://localhost:1234/v1/', 'http://localhost:1234'],
  ['https://[::1]/llama/v1', 'https://[::1]/llama'],
])('%s is the server at %s', (url, base) => {
  expect(modelTarget(url, false, undefined).base).toBe(base);
});

test.each(['http://192.0.2.1', 'http://127.0.0.1.example.invalid', 'http://[::ffff:192.0.2.1]', 'http://0.0.0.0'])(
  '%s needs the permission of the owner',
  (url) => {
    expect(() => modelTarget(url, false, undefined)).toThrow('set allow_remote');
    expect(modelTarget(url, true, undefined).allowsRemote).toBe(true);
  },
);

test.each(['localhost:11434', 'http://u:SECRET@127.0.0.1', 'http://127.0.0.1/?key=SECRET'])(
  '%s is refused, and not repeated',
  (url) => {
    expect(() => modelTarget(url, true, undefined)).toThrow(/^--model-url: (?!.*SECRET)/);
  },
);

test('only the loopback addresses of a name are dialled', () => {
  const dialled = (addresses, all) => {
    let result: unknown;
    const found = addresses.map((address) => ({ address, family: 4 }));
    loopbackOnly((_name, _options, done) => done(null, found))('localhost', { all }, (error, to) => {
      result = error?.message ?? to;
    });
    return result;
  };
  expect(dialled(['192.0.2.1', '127.0.0.1'], true)).toEqual([{ address: '127.0.0.1', family: 4 }]);
  expect(dialled(['192.0.2.1', '127.0.0.1'], false)).toBe('127.0.0.1');
  expect(dialled(['192.0.2.1'], true)).toContain('localhost has no loopback address');
});
