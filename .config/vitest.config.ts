import { defineConfig } from 'vitest/config';
import { BaseSequencer, type TestSpecification } from 'vitest/node';
import { NOT_TESTS, TEST_SETTINGS } from './test-settings.ts';

/**
 * Vitest begins with the largest files, so that no slow one is left alone at the end. These are small, but run long
 * suites in other languages.
 */
class SlowFirst extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    const isSlow = ({ moduleId }: TestSpecification): boolean => /\/(go|python|tay-client)\//.test(moduleId);
    const sorted = await super.sort(files);
    return [...sorted.filter(isSlow), ...sorted.filter((file) => !isSlow(file))];
  }
}

// These tests trust only CAs of their own, and loading a bundle triples the start-up time of every Node process.
delete process.env['NODE_EXTRA_CA_CERTS'];

/** The suite of `npm test`. It takes less than five minutes on two cores. */
export default defineConfig({
  test: {
    ...TEST_SETTINGS,
    include: ['**/*.test.ts', '.config/**/*.test.ts'],
    exclude: [...NOT_TESTS, '**/*.long.test.ts'],
    // Many tests wait for processes and timers, so two cores keep more than two workers busy.
    maxWorkers: 4,
    sequence: { sequencer: SlowFirst },
    testTimeout: 60_000,
    hookTimeout: 60_000,
  },
});
