/** Start-up time is measured by the benchmark. This guards its usual cause: an import that a command does not need. */
import { spawnSync } from 'node:child_process';
import { expect, it } from 'vitest';
import { dir, REELHOST } from '../tests/host.js';

const LIST_LOADS = `
  process.on('exit', () => console.log(JSON.stringify([Object.keys(require.cache), process.moduleLoadList])));
  require(process.argv[1]);`;

it.each(['status', 'jobs'])('%s loads few files, and no crypto, TLS or HTTP', (command) => {
  const { status, stdout } = spawnSync(process.execPath, ['-e', LIST_LOADS, REELHOST, command, '--json'], {
    env: { REELHOST_HOME: dir },
    encoding: 'utf8',
  });
  expect(status).toBe(3);
  const [files, builtins] = JSON.parse(stdout.trim().split('\n').at(-1));
  expect(files.length, files.join('\n')).toBeLessThanOrEqual(8);
  expect(builtins.filter((name) => /^NativeModule (net|crypto|tls|http)$/.test(name))).toEqual(['NativeModule net']);
});
