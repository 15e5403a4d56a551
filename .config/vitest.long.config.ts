import { defineConfig } from 'vitest/config';
import { BaseSequencer, type TestSpecification, type TestUserConfig } from 'vitest/node';
import { AREAS, LEFT_OUT } from './test-areas.ts';
import { NOT_TESTS, TEST_SETTINGS } from './test-settings.ts';

/** Files that take about a minute or more in CI. They start first, so that none is left to run alone at the end. */
const SLOW = `
  linuxes packed-install chunk-recipe real-media remotion task-sandbox workflow demo parity inputs grammar workspace-session large-transfers
  fleet-day fleet-guide fleet-round fleet-tasks real-ffmpeg fleet race engine-encode chunks engine-fleet corpus engine-preset soak deploy-compose
  hosted-postgres chunks-resume crash-matrix deaths engine-restart escape host-deaths host-faults pid-namespaces
  power-cuts random-host outputs disks preset-results replica-deaths sandbox-corpus slow-upload random-pauses paused-workflow remotion-own-project
  soak-sizes slow-line fleet-placement fleet-inputs fleet-results fleet-values render-farm gateway-guides host-guides local-guides
  owner-pause engine-restarts many-cpus macos-readme`
  .trim()
  .split(/\s+/);

class SlowFirst extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    const rank = ({ moduleId }: TestSpecification): number =>
      SLOW.some((name) => moduleId.endsWith(`/${name}.long.test.ts`)) ? 0 : 1;
    return (await super.sort(files)).sort((a, b) => rank(a) - rank(b));
  }
}

const { reporters, globalSetup, ...fileSettings } = TEST_SETTINGS;

/** What holds once for a whole run. */
export const LONG_RUN_SETTINGS = {
  root: TEST_SETTINGS.root,
  reporters,
  globalSetup: [...globalSetup, '.config/long-setup.ts'],
  // Many files mostly wait. More workers would starve those with real deadlines.
  maxWorkers: 5,
  sequence: { sequencer: SlowFirst },
} satisfies TestUserConfig;

export const LONG_FILE_SETTINGS = {
  ...fileSettings,
  testTimeout: 1_500_000,
  hookTimeout: 600_000,
} satisfies TestUserConfig;

/** The suite of `npm run test:long`, with one project for each area. */
export default defineConfig({
  test: {
    ...LONG_RUN_SETTINGS,
    projects: Object.entries(AREAS).map(([name, folders]) => ({
      test: {
        ...LONG_FILE_SETTINGS,
        name,
        include: folders.map((folder) => `${folder}/**/*.long.test.ts`),
        exclude: [...NOT_TESTS, ...LEFT_OUT],
      },
    })),
  },
});
