import { fileURLToPath } from 'node:url';
import type { TestUserConfig } from 'vitest/node';

const beside = (name: string): string => fileURLToPath(new URL(name, import.meta.url));

export const NOT_TESTS = ['**/node_modules/**', '**/dist/**'];

/** What the quick and the long suite share. */
export const TEST_SETTINGS = {
  root: beside('..'),
  reporters: ['default', beside('closing-line.ts')],
  // A retry would hide a race, and races are what breaks exactly-once execution.
  retry: 0,
  // The default of one second would be a speed limit. This one only ends a test that hangs.
  expect: { poll: { timeout: 30_000 } },
  pool: 'forks',
  // Node loads compiled packages faster than Vite transforms them.
  server: { deps: { external: [/\/dist\/.*\.js$/] } },
  globalSetup: [beside('global-setup.ts')],
  setupFiles: ['file-cost.ts', 'no-leaks.ts', 'property-seed.ts'].map(beside),
} satisfies TestUserConfig;
