import { expect, it } from 'vitest';
import { isOlderThan } from './broker-version.js';

it('compares versions by their numbers', () => {
  const versions = [undefined, '0.1.0', '0.4.12', '0.5.0', '0.5.0-dev', '0.10.0', '1.0.0', 'test', ''];
  expect(versions.filter((version) => isOlderThan(version, '0.5'))).toEqual([undefined, '0.1.0', '0.4.12']);
});
