/** What real commands say under systemd. A preloaded module shows them systemd's files, and a script answers for `systemctl`. */
import { existsSync, readFileSync, rmSync } from 'node:fs';
import { userInfo } from 'node:os';
import { join } from 'node:path';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { User } from '../../tests/user.js';

vi.setConfig({ testTimeout: 240_000, hookTimeout: 120_000 });
const { uid, username } = userInfo();
const MANAGER = `/user.slice/user-${uid}.slice/user@${uid}.service`;
const TERMINAL = `${MANAGER}/app.slice/app-org.gnome.Terminal.slice/vte-spawn-1.scope`;
const STARTING = 'starting a host; it stops when it is idle\n';
const LINGER = `to keep it: loginctl enable-linger ${username}`;
const START = uid === 0 ? 'systemctl start reelhost' : 'systemctl --user start reelhost';
const UNIT = uid === 0 ? 'root/etc/systemd/system/reelhost.service' : '.config/systemd/user/reelhost.service';
const PRELOAD = String.raw`const fs = require('node:fs');
const moved = (path) =>
  /^\/proc\/\d+\/cgroup$/.test(path) ? __dirname + '/cgroup'
  : /^\/(run|etc|var\/lib)\/systemd\//.test(path) ? __dirname + '/root' + path
  : path;
for (const name of ['existsSync', 'readFileSync']) {
  const real = fs[name];
  fs[name] = (path, ...rest) => real(typeof path === 'string' ? moved(path) : path, ...rest);
}
require('node:module').syncBuiltinESMExports();`;

function userIn(cgroup: string, config?: string): User {
  const user = new User(config);
  onTestFinished(() => user.leave());
  user.write('systemd.cjs', PRELOAD);
  user.write('root/run/systemd/system/booted');
  user.write('cgroup', `0::${cgroup}\n`);
  user.write('bin/systemctl', '#!/bin/sh\necho "$@" >> "$HOME/asked"; cat "$HOME/properties"\n', 0o700);
  Object.assign(user.env, { NODE_OPTIONS: `${process.env['NODE_OPTIONS'] ?? ''} --require "${user.dir}/systemd.cjs"` });
  return user;
}

async function doctor(user: User) {
  const { checks, next } = JSON.parse((await user.run('doctor', '--json')).out);
  return { next, logout: checks.filter(({ code }) => code === 'logout') };
}

describe.runIf(process.platform === 'linux')('under systemd', () => {
  test("a host from a desktop's terminal says once that a logout ends it, unless its user lingers", async () => {
    const user = userIn(TERMINAL);
    const first = await user.run('submit', '--json', '--', 'true');
    expect(first.err).toBe(`${STARTING}warning: this host ends when you log out; ${LINGER}\n`);
    expect(JSON.parse(first.out)).toHaveProperty('schema');
    expect((await user.run('submit', '--', 'true')).err).toBe('');
    expect((await doctor(user)).logout).toMatchObject([{ state: 'skip', fix: LINGER }]);
    await user.ok('stop', '--wait');
    await user.start('up').says(`"reason":"this host ends when you log out; ${LINGER}"`);
    await user.ok('stop', '--wait');

    user.write(`root/var/lib/systemd/linger/${username}`);
    expect((await user.run('submit', '--', 'true')).err).toBe(STARTING);
    expect(existsSync(join(user.dir, 'asked'))).toBe(false);
  });

  test('a host from a oneshot unit names the service', async () => {
    const user = userIn(`${MANAGER}/app.slice/night.service`);
    user.write('properties', 'Type=oneshot\nMainPID=1\nKillMode=control-group\nRemainAfterExit=no\n');
    const line =
      'this host ends with night.service, even if jobs are left; to keep one running: reelhost service install';
    expect(await user.run('submit', '--', 'true')).toMatchObject({ code: 0, err: `${STARTING}warning: ${line}\n` });
    await user.ok('submit', '--', 'true');
    expect(readFileSync(join(user.dir, 'asked'), 'utf8')).toMatch(/^--user show \S+ -- night\.service\n$/);
  });

  test.each([
    ['over ssh', `/user.slice/user-${uid}.slice/session-4.scope`, true],
    ['in cron, also if systemctl fails', '/system.slice/cron.service', true],
    ["in a container that sees its machine's control groups", TERMINAL, false],
  ])('a host says nothing %s', async (_, cgroup, isBooted) => {
    const user = userIn(cgroup);
    if (!isBooted) rmSync(join(user.dir, 'root'), { recursive: true });
    expect(await user.run('submit', '--', 'true')).toMatchObject({ code: 0, err: STARTING });
  });

  test('the owner of a stopped service is told how to start it', async () => {
    const user = userIn('/', '');
    const job = await user.ok('submit', '--delay', '1h', '--', 'true');
    await user.ok('stop', '--wait');
    expect(await user.ok('jobs')).toMatch(/: reelhost up$/);
    user.write(UNIT, await user.ok('service', 'install', '--print'));
    for (const command of [['status'], ['jobs'], ['jobs', job]]) {
      const { out } = await user.run(...command);
      expect(out).toContain(`: ${START}\n`);
      expect(out).not.toContain('reelhost up');
    }
    expect(await doctor(user)).toEqual({ next: `start it: ${START}`, logout: [] });
    expect((await user.run('status', '--state-dir', join(user.dir, 'second'))).out).toContain(': reelhost up\n');
  });
});
