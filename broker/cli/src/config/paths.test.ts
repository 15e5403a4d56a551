import { fileURLToPath } from 'node:url';
import { expect, test } from 'vitest';
import { startCommand } from './paths.js';

test('the advice to start a host includes setup only when there is no configuration', () => {
  const config = fileURLToPath(import.meta.url);
  expect(startCommand({ config })).toBe('reelhost up');
  expect(startCommand({ config: `${config}.missing` })).toBe('reelhost setup && reelhost up');
});
