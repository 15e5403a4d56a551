/** Another user of the computer cannot keep a host from starting, and clients find the host where it went. */
import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { chmodSync, chownSync, mkdirSync, mkdtempSync, realpathSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { requires, SharedBuild } from '@reelhost/fixtures/harness';
import { afterAll, expect, test } from 'vitest';

const build = new SharedBuild();
afterAll(() => build.close());
const OWNER = 4_321;
const OTHER_USER = 65_534;

test.runIf(requires('root'))(
  'a broker does not use a socket folder in /tmp that another user took first',
  async (context) => {
    const shared = realpathSync(mkdtempSync(join(tmpdir(), 'rh-two-')));
    context.onTestFinished(() => rmSync(shared, { recursive: true }));
    chmodSync(shared, 0o1777);
    const { node, reelhost } = build;
    const home = join(shared, 'home');
    const taken = join(shared, `tay-${OWNER}`);
    for (const [folder, user] of [
      [home, OWNER],
      [taken, OTHER_USER],
    ] as const) {
      mkdirSync(folder, { mode: 0o755 });
      chownSync(folder, user, user);
    }
    const as = { uid: OWNER, gid: OWNER, cwd: home, env: { PATH: process.env['PATH'], HOME: home, TMPDIR: shared } };
    const brokerState = (): unknown => {
      const { stdout } = spawnSync(node, [reelhost, 'status', '--json'], { ...as, encoding: 'utf8' });
      return JSON.parse(stdout).broker;
    };
    const broker = spawn(node, [reelhost, 'broker', '--state-dir', join(home, 'state')], {
      ...as,
      stdio: ['ignore', 'inherit', 'pipe'],
    });
    const ended = once(broker, 'exit');
    try {
      const ready = new Promise((resolve) =>
        createInterface({ input: broker.stderr }).on(
          'line',
          (line) => line.includes('"broker.ready"') && resolve(line),
        ),
      );
      expect(await Promise.race([ready, ended])).toContain(join(home, '.tay', 'tay.sock'));
      expect(brokerState()).toMatchObject({ answers: true });
      rmSync(taken, { recursive: true });
      expect(brokerState()).toMatchObject({ answers: true });
    } finally {
      broker.kill('SIGTERM');
      await ended;
    }
  },
);
