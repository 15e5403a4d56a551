import { defineConfig } from 'vitest/config';
import { HEAVY_FILES } from './heavy-files.ts';
import { NOT_TESTS, slowFirst, TEST_SETTINGS } from './test-settings.ts';

/** Files that take about a minute or more in CI, except the heavy ones. */
const SLOW = `
  chunks-resume crash-matrix deaths engine-restart escape host-deaths host-faults pid-namespaces power-cuts
  replica-deaths sandbox-corpus slow-upload`
  .trim()
  .split(/\s+/);

/** The suite of `npm run test:long`: crash matrices, real deadlines, fuzzing and soak runs. */
export default defineConfig({
  test: {
    ...TEST_SETTINGS,
    include: ['{,.config/}**/*.long.test.ts'],
    exclude: NOT_TESTS,
    maxWorkers: 3,
    sequence: { sequencer: slowFirst(new RegExp(`/(?:${SLOW.join('|')})\\.long\\.`), HEAVY_FILES) },
    runner: '.config/deadline-runner.ts',
    testTimeout: 900_000,
    hookTimeout: 300_000,
  },
});
