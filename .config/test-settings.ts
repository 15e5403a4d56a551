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
  // No test may reach the developer's own container engine.
  env: { DOCKER_HOST: 'unix:///nonexistent/docker.sock' },
  pool: 'forks',
  // Node loads compiled packages faster than Vite transforms them.
  server: { deps: { external: [/\/dist\/.*\.js$/] } },
  globalSetup: [beside('media-setup.ts')],
  setupFiles: [beside('no-leaks.ts')],
} satisfies TestUserConfig;
