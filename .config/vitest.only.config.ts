import { defineConfig } from 'vitest/config';
import { NOT_TESTS } from './test-settings.ts';
import { LONG_FILE_SETTINGS, LONG_RUN_SETTINGS } from './vitest.long.config.ts';

/** For `npm run test:only`, which takes a file of either suite. */
export default defineConfig({
  test: {
    ...LONG_RUN_SETTINGS,
    ...LONG_FILE_SETTINGS,
    include: ['**/*.test.ts'],
    exclude: NOT_TESTS,
    restoreMocks: true,
  },
});
