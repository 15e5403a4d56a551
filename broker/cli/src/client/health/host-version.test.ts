import { expect, it } from 'vitest';
import { versionWarnings } from './host-version.js';

it.each([
  ['0.3.0', '0.4.0', ['host_outdated']],
  ['0.9.0', '0.10.0', ['host_outdated']],
  ['0.4.0', '0.4.0', []],
  ['0.10.0', '0.9.0', []],
])('a host of %s gives a command of %s the warnings %j', (version, installed, codes) => {
  expect(versionWarnings(version, null, installed).map(({ code }) => code)).toEqual(codes);
});
