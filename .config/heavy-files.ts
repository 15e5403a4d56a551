/**
 * The long suite's costly files, except the crash matrices and the tests of power cuts and sandboxes. They run last, in
 * this order. Hosts with two cores differ much in speed, so on a slow one CI skips those that would not end in time.
 */

/** Each with its seconds on a slow host, beside two other files. */
const HEAVY: Readonly<Record<string, number>> = {
  'sdk/go/race.long.test.ts': 150,
  'fixtures/e2e/engine-encode.long.test.ts': 130,
  'broker/cli/src/run/chunks.long.test.ts': 130,
  'fixtures/e2e/engine-fleet.long.test.ts': 120,
  'fixtures/reelbolt-media/corpus.long.test.ts': 110,
  'fixtures/e2e/soak.long.test.ts': 100,
  'fixtures/e2e/deploy-compose.long.test.ts': 90,
  'fixtures/e2e/hosted-postgres.long.test.ts': 90,
  'fixtures/e2e/packed-install.long.test.ts': 650,
  'sdk/executors/ffmpeg/src/chunked/chunk-recipe.long.test.ts': 380,
  'broker/cli/src/watch/real-media.long.test.ts': 370,
  'fixtures/reelbolt/remotion.long.test.ts': 370,
  'fixtures/demo/reelbolt/workflow.long.test.ts': 380,
  'fixtures/demo/demo.long.test.ts': 280,
  'fixtures/parity/parity.long.test.ts': 270,
  'fixtures/demo/inputs.long.test.ts': 260,
  'fixtures/argv/grammar.long.test.ts': 190,
  'fixtures/media/workspace-session.long.test.ts': 190,
  'fixtures/media/large-transfers.long.test.ts': 180,
  'fixtures/e2e/fleet-day.long.test.ts': 170,
  'fixtures/argv/real-ffmpeg.long.test.ts': 150,
  'fixtures/demo/fleet.long.test.ts': 150,
  'fixtures/e2e/engine-preset.long.test.ts': 110,
};
const SAFETY_FACTOR = 1.5;

export const HEAVY_FILES: readonly string[] = Object.keys(HEAVY);

/** Whether a file may start with so many seconds left. Only a heavy one is ever refused. */
export function fitsIn(file: string, leftSec: number): boolean {
  const sec = HEAVY[file];
  return sec === undefined || sec * SAFETY_FACTOR <= leftSec;
}
