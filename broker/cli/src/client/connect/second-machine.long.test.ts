/** A second machine with the same home shares the files and their locks, but no socket, process or boot id. */
import { randomUUID } from 'node:crypto';
import { repositoryRoot, requires } from '@reelhost/fixtures/harness';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { User } from '../../../tests/user.js';
import { otherMachineHint } from '../state-dir/status-file.js';

const NAMESPACES = ['--mount', '--pid', '--kill-child', '--mount-proc'];
const BOOT = 'mount --bind boot /proc/sys/kernel/random/boot_id && mount -t tmpfs -o mode=700 run home/run && "$@"';
/** Each process that the command starts takes 25 s of its minute. */
const CLOCK = `
const now = Date.now;
let ended = 0;
require('node:diagnostics_channel').subscribe('child_process', (child) => child.process.on('exit', () => ended++));
Date.now = () => now() + ended * 25_000;`;

describe.runIf(requires('loop-mount'))('on a second machine with the same home', () => {
  let user: User;
  beforeAll(async () => {
    user = new User('');
    user.write('boot', `${randomUUID()}\n`);
    user.write('clock.cjs', CLOCK);
    await user.ok('submit', '--wait', '--', 'true');
  }, 90_000);
  afterAll(() => user.leave(), 90_000);

  it.each([
    ['submit -- true', 1],
    ['jobs', 0],
  ])('"%s" ends with one error that names the remedy', async (line, notes) => {
    const command = [
      process.execPath,
      '-r',
      './clock.cjs',
      `${repositoryRoot()}/broker/cli/bin/reelhost.js`,
      ...line.split(' '),
    ];
    const { code, err } = await user.spawn('unshare', ...NAMESPACES, 'sh', '-c', BOOT, 'sh', ...command).ended;
    expect(err).toContain(`another machine may be using ${user.dir}/home/state; if so, set REELHOST_STATE_DIR`);
    expect(err.match(/starting a host/g) ?? []).toHaveLength(notes);
    expect(code).toBe(4);
  });

  it('the first machine keeps working, and gets no hint about another machine', async () => {
    expect(JSON.parse(await user.ok('jobs', '--json')).jobs).toHaveLength(1);
    expect(otherMachineHint(`${user.dir}/home/state`)).toBe('');
    expect(otherMachineHint(`${user.dir}/missing`)).toBe('');
  });
});
