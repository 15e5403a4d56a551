import { defineConfig } from 'vitest/config';
import { NOT_TESTS, slowFirst, TEST_SETTINGS } from './test-settings.ts';

/** The suite of `npm run test:long`: crash matrices, real deadlines, fuzzing and soak runs. */
export default defineConfig({
  test: {
    ...TEST_SETTINGS,
    include: ['**/*.long.test.ts'],
    exclude: NOT_TESTS,
    maxWorkers: 3,
    sequence: {
      sequencer: slowFirst(
        /\/(soak|slow-upload|host-deaths|sandbox-corpus|grammar|real-media|parity|race|packed-install|deaths)\./,
      ),
    },
    testTimeout: 900_000,
    hookTimeout: 300_000,
  },
});
