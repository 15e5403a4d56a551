import { spawnSync } from 'node:child_process';
import { expect, it } from 'vitest';

const TESTING = new URL('../dist/testing.js', import.meta.url).href;

it('lets Node report a failed program that a running handler has not awaited', () => {
  const program = `
    import { runTask } from '${TESTING}';
    await runTask(async (_, { run }) => {
      run(['sh', '-c', 'exit 3']);
      await new Promise((resolve) => process.once('beforeExit', resolve));
    }, {});`;
  const { status, stderr } = spawnSync(process.execPath, ['--input-type=module', '-e', program], {
    encoding: 'utf8',
    timeout: 20_000,
  });
  expect(stderr).toContain('sh ended with code 3');
  expect(status).toBe(1);
});
