import { defineConfig } from 'vitest/config';
import { NOT_TESTS, TEST_SETTINGS } from './test-settings.ts';

/** The suite of `npm test`. */
export default defineConfig({
  test: {
    ...TEST_SETTINGS,
    include: ['**/*.test.ts'],
    exclude: [...NOT_TESTS, '**/*.long.test.ts'],
    // Starting a worker and loading the packages takes longer than most files.
    isolate: false,
    restoreMocks: true,
    setupFiles: ['.config/fresh-modules.ts', ...TEST_SETTINGS.setupFiles],
    // Many tests wait for processes and timers, so two cores keep more than two workers busy.
    maxWorkers: 4,
    testTimeout: 180_000,
    hookTimeout: 180_000,
    slowTestThreshold: 10_000,
  },
});
