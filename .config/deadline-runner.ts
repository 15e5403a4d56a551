/** A vitest runner that skips a heavy file, visibly, if it would not end by REELHOST_TEST_DEADLINE (Unix time). */
import { relative } from 'node:path';
import { TestRunner, test } from 'vitest';
import { SKIP_NOTICE } from '../fixtures/harness/prerequisites.js';
import { fitsIn } from './heavy-files.ts';

export default class DeadlineRunner extends TestRunner {
  override importFile(...[path, source]: Parameters<TestRunner['importFile']>): unknown {
    const file = relative(this.config.root, path);
    const leftSec = Number(process.env['REELHOST_TEST_DEADLINE'] || 'Infinity') - Date.now() / 1000;
    if (fitsIn(file, leftSec)) return super.importFile(path, source);
    return test('all of its tests, for lack of time', ({ skip }) => {
      console.warn(`${SKIP_NOTICE}time: raise REELHOST_CI_LIMIT_SEC, or run .ci/run long -- ${file}`);
      skip();
    });
  }
}
