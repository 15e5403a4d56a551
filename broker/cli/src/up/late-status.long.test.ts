/** A broker can answer before its supervisor has written the first status. */
import { expect, it, onTestFinished } from 'vitest';
import { User } from '../../tests/user.js';

const HOLD_STATUS = `const fs = require('node:fs');
const { renameSync } = fs;
fs.renameSync = (from, to) => {
  while (to.endsWith('up.status.json') && fs.existsSync(__dirname + '/hold'))
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 50);
  renameSync(from, to);
};`;

it("runs a host's first command that is queued in that time", async () => {
  const user = new User();
  onTestFinished(() => user.leave(), 90_000);
  user.write('hold');
  user.write('hold.cjs', HOLD_STATUS);
  const submit = 'NODE_OPTIONS="--require $HOME/hold.cjs" reelhost submit -- echo first; rm hold';
  const { out } = await user.spawn('sh', '-c', submit).ended;
  expect(await user.ok('follow', out.trim(), '--timeout', '2m')).toBe('first');
}, 240_000);
