import { defineConfig } from 'vitest/config';
import { NOT_TESTS, TEST_SETTINGS } from './test-settings.ts';

/** The suite of `npm run test:long`: crash matrices, real deadlines, fuzzing and soak runs. */
export default defineConfig({
  test: {
    ...TEST_SETTINGS,
    include: ['**/*.long.test.ts'],
    exclude: NOT_TESTS,
    maxWorkers: 2,
    testTimeout: 600_000,
    hookTimeout: 60_000,
  },
});
