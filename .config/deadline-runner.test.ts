import { spawnSync } from 'node:child_process';
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, expect, test } from 'vitest';
import { repositoryRoot, Scope } from '../fixtures/harness/index.js';
import { fitsIn, HEAVY_FILES } from './heavy-files.ts';

const root = repositoryRoot();
const scope = new Scope();
afterAll(() => scope.close());

test('heavy files exist and run if there is time, and other files always run', () => {
  expect(fitsIn('fixtures/e2e/power-cuts.long.test.ts', -1)).toBe(true);
  expect(HEAVY_FILES.filter((file) => !existsSync(join(root, file)) || !fitsIn(file, 1000))).toEqual([]);
});

test('after the deadline a heavy file is skipped with a reason', async () => {
  const record = join(await scope.tempDir('deadline'), 'long.json');
  const [file] = HEAVY_FILES;
  const { stdout } = spawnSync(
    process.execPath,
    ['node_modules/vitest/vitest.mjs', 'run', '--config', '.config/vitest.long.config.ts', file],
    { cwd: root, encoding: 'utf8', env: { ...process.env, REELHOST_TEST_DEADLINE: '1', REELHOST_TEST_RECORD: record } },
  );
  expect(stdout).toContain(`.ci/run long -- ${file}`);
  expect(JSON.parse(readFileSync(record, 'utf8'))).toEqual({
    skipped: [`${file} > all of its tests, for lack of time`],
    passed: [],
    failed: [],
    notRun: [],
    unexplained: [],
  });
}, 180_000);
