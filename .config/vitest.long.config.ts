import { defineConfig } from 'vitest/config';
import { BaseSequencer, type TestSpecification, type TestUserConfig } from 'vitest/node';
import { AREAS, areasOf, LEFT_OUT } from './test-areas.ts';
import { NOT_TESTS, TEST_SETTINGS } from './test-settings.ts';

/** Files that take 40 seconds or more in CI. They start first, so that none is left to run alone at the end. */
const SLOW = `
  bencher/commands benchmark-endings benchmark-jobs cancel-wait
  chunk-recipe chunks chunks-crashes chunks-resume clock-changes
  command-line compile container-faults
  crash-matrix death-stages demo deploy-compose disk-faults disks drained-script engine-encode
  engine-fleet engine-restart engine-restarts engine-round escape executor-limits file-systems fleet-day fleet-guide
  fleet-inputs fleet-placement fleet-results fleet-round fleet-tasks fleet/senders git-install gpu-desktops grammar
  home-network host-deaths host-faults host-guides hosted-sdks hung-share inputs job-outcomes join joining kept-files
  linuxes local-guides logout macos-programs macos-readme many-cpus memory-bounds memory-wait-control mistakes
  nested-work only-desktop/standby outputs own-executor own-executors owner-pause packed-install pairing parity
  pause-now paused-workflow pid-namespaces power-cuts preset-results presets programs python race
  random-host/random-host random-pauses random-watch real-ffmpeg real-media reelbolt-media/corpus reelbolt/source-cache
  remotion remotion-own-project render-farm replica-deaths residents runner sandbox-corpus save-time script-steps
  session-move
  shared-socket-owner slow-disk slow-line slow-start slow-upload soak soak-sizes step-replay step-small-disk
  submit-step switchover task-sandbox tasks submit/guide upgrade waiting waiting-watch-disks workflow workspace-session wrappers`
  .trim()
  .split(/\s+/);

/**
 * Files that would make their neighbours miss deadlines, so each runs by itself after all others. The first takes half
 * of the CPU. The guest of the second opens tens of thousands of descriptors, which every watch of root has to scan.
 */
const ALONE = ['fixtures/e2e/fleet/busy-owner.long.test.ts', 'fixtures/share-guest/smb-and-nfs.long.test.ts'];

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

const areas = Object.entries(AREAS).map(([name, folders]) => ({
  name,
  include: folders.map((folder) => `${folder}/**/*.long.test.ts`),
  exclude: [...NOT_TESTS, ...LEFT_OUT, ...ALONE],
}));
const singleFiles = ALONE.map((file, at) => ({
  name: `${areasOf(file)[0]}-alone`,
  include: [file],
  exclude: [...LEFT_OUT],
  sequence: { groupOrder: at + 1 },
}));

/** The suite of `npm run test:long`, with one project for each area and for each file that runs alone. */
export default defineConfig({
  test: {
    ...LONG_RUN_SETTINGS,
    projects: [...areas, ...singleFiles].map((project) => ({ test: { ...LONG_FILE_SETTINGS, ...project } })),
  },
});
