import { defineConfig } from 'vitest/config';
import { NOT_TESTS, slowFirst, TEST_SETTINGS } from './test-settings.ts';

/** Tests of pure code share workers: starting one and loading the modules takes longer than most of them. */
const PURE = ['**/core/**/*.test.ts', '{bridge/protocols,sdk/media}/**/*.test.ts'];

const { reporters, globalSetup, ...settings } = TEST_SETTINGS;
const project = {
  ...settings,
  exclude: [...NOT_TESTS, '**/*.long.test.ts'],
  testTimeout: 60_000,
  hookTimeout: 60_000,
};

/** The suite of `npm test`. It takes less than five minutes on two cores. */
export default defineConfig({
  test: {
    root: settings.root,
    reporters,
    globalSetup,
    // Many tests wait for processes and timers, so two cores keep more than two workers busy.
    maxWorkers: 4,
    sequence: { sequencer: slowFirst(/\/(go|python|tay-client)\//) },
    projects: [
      {
        test: {
          ...project,
          name: 'isolated',
          include: ['**/*.test.ts', '.config/**/*.test.ts'],
          exclude: [...project.exclude, ...PURE],
        },
      },
      { test: { ...project, name: 'pure', include: PURE, isolate: false, restoreMocks: true } },
    ],
  },
});
