import { defineConfig } from 'vitest/config';
import { NOT_TESTS, slowFirst, TEST_SETTINGS } from './test-settings.ts';

/** Files that take about a minute or more in CI. The others fill the end of the run. */
const SLOW = `
  agreement chunk-recipe chunks-resume crash-matrix deaths demo demo/fleet demo/inputs deploy-compose engine-encode
  engine-fleet engine-preset engine-restart escape fleet-day grammar host-deaths host-faults large-transfers
  packed-install parity pid-namespaces power-cuts race real-ffmpeg real-media remotion replica-deaths run/chunks
  sandbox-corpus slow-upload soak workflow workspace-session`
  .trim()
  .split(/\s+/);

/** The suite of `npm run test:long`: crash matrices, real deadlines, fuzzing and soak runs. */
export default defineConfig({
  test: {
    ...TEST_SETTINGS,
    include: ['**/*.long.test.ts'],
    exclude: NOT_TESTS,
    maxWorkers: 3,
    sequence: { sequencer: slowFirst(new RegExp(`/(?:${SLOW.join('|')})\\.long\\.`)) },
    testTimeout: 900_000,
    hookTimeout: 300_000,
  },
});
