import { defineConfig } from 'vitest/config';
import { NOT_TESTS, slowFirst, TEST_SETTINGS } from './test-settings.ts';

/** The suite of `npm test`. It takes less than five minutes on two cores. */
export default defineConfig({
  test: {
    ...TEST_SETTINGS,
    include: ['**/*.test.ts', '.config/**/*.test.ts'],
    exclude: [...NOT_TESTS, '**/*.long.test.ts'],
    // Many tests wait for processes and timers, so two cores keep more than two workers busy.
    maxWorkers: 4,
    sequence: { sequencer: slowFirst(/\/(go|python|tay-client)\//) },
    testTimeout: 60_000,
    hookTimeout: 60_000,
  },
});
