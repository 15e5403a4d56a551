import { defineConfig } from 'vitest/config';

/** The suite of `npm run test:long`: crash matrices, fuzzing and soak runs. */
export default defineConfig({
  test: {
    root: new URL('..', import.meta.url).pathname,
    include: ['**/*.long.test.ts'],
    exclude: ['**/node_modules/**', '**/dist/**'],
    reporters: ['default', new URL('./closing-line.ts', import.meta.url).pathname],
    // A build server shares its machine, so a test can fail because of a pause. It gets one more try, and the report
    // lists it.
    retry: process.env['CI'] ? 1 : 0,
    // No test may reach the developer's own container engine.
    env: { DOCKER_HOST: 'unix:///nonexistent/docker.sock' },
    pool: 'forks',
    maxWorkers: 2,
    testTimeout: 600_000,
    hookTimeout: 60_000,
    globalSetup: [new URL('./media-setup.ts', import.meta.url).pathname],
    setupFiles: [new URL('./no-leaks.ts', import.meta.url).pathname],
  },
});
