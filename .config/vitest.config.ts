import { defineConfig } from 'vitest/config';
import { BaseSequencer, type TestSpecification } from 'vitest/node';

/**
 * Vitest begins with the largest files, so that no slow one is left alone at the end. These are small, but run long
 * suites in other languages.
 */
class SlowFirst extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    const isSlow = ({ moduleId }: TestSpecification): boolean => /\/sdk\/(go|python)\//.test(moduleId);
    const sorted = await super.sort(files);
    return [...sorted.filter(isSlow), ...sorted.filter((file) => !isSlow(file))];
  }
}

/** The suite of `npm test`. It takes less than ten minutes on two cores. */
export default defineConfig({
  test: {
    root: new URL('..', import.meta.url).pathname,
    include: ['**/*.test.ts', '.config/**/*.test.ts'],
    exclude: ['**/node_modules/**', '**/dist/**', '**/*.long.test.ts'],
    reporters: ['default', new URL('./closing-line.ts', import.meta.url).pathname],
    // A build server shares its machine, so a test can fail because of a pause. It gets one more try, and the report
    // lists it.
    retry: process.env['CI'] ? 1 : 0,
    // No test may reach the developer's own container engine.
    env: { DOCKER_HOST: 'unix:///nonexistent/docker.sock' },
    pool: 'forks',
    maxWorkers: 2,
    sequence: { sequencer: SlowFirst },
    testTimeout: 30_000,
    hookTimeout: 30_000,
    globalSetup: [new URL('./media-setup.ts', import.meta.url).pathname],
    setupFiles: [new URL('./no-leaks.ts', import.meta.url).pathname],
  },
});
