/** Two members use the command on a socket that is shared as docs/guides/common-questions.md describes. */
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { chmodSync, chownSync, existsSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { requires, SharedBuild } from '@reelhost/fixtures/harness';
import { expect, onTestFinished, test } from 'vitest';
import { eventually } from '../../tests/owner.js';

const [OWNER, ANN, BOB, TEAM] = [4_341, 4_342, 4_343, 4_344];
const configOf = (socket, script) => `socket = "${socket}"
[broker]
args = ["--socket-mode", "0660"]
[[task]]
name = "say"
command = ["echo", "{word}"]
[[task]]
name = "script"
command = ${JSON.stringify(script)}
`;

test.runIf(requires('linux', 'root'))('members reach only their own jobs', { timeout: 400_000 }, async () => {
  const build = new SharedBuild();
  // Members accept a socket only below folders in which nobody but root can write.
  const dir = mkdtempSync('/run/rh-members-');
  chmodSync(dir, 0o755);
  const [socket, config] = [join(dir, 'srv/tay.sock'), join(dir, 'config.toml')];
  for (const [name, uid, mode] of [
    ['srv', OWNER, 0o2750],
    ...[OWNER, ANN, BOB, 0].map((uid) => [`${uid}`, uid, 0o755]),
  ]) {
    mkdirSync(join(dir, name));
    chownSync(join(dir, name), uid, TEAM);
    chmodSync(join(dir, name), mode);
  }
  writeFileSync(config, configOf(socket, [build.node, build.reelhost, 'submit', '--step', 'a', '--', 'false']));
  chmodSync(config, 0o644);
  const optionsOf = (uid) => {
    const cwd = join(dir, `${uid}`);
    const host = uid === OWNER ? { REELHOST_CONFIG: config } : { TAY_SOCKET_PATH: socket };
    return { uid, gid: TEAM, cwd, env: { PATH: process.env.PATH, HOME: cwd, REELHOST_HOME: cwd, ...host } };
  };
  const [owner, ann, bob, root] = [OWNER, ANN, BOB, 0].map(
    (uid) =>
      (...args) =>
        new Promise((resolve) => {
          execFile(build.node, [build.reelhost, ...args], optionsOf(uid), (error, out, err) =>
            resolve({ code: error?.code ?? 0, out: out.trim(), err }),
          );
        }),
  );
  const up = spawn(build.node, [build.reelhost, 'up'], { ...optionsOf(OWNER), stdio: 'ignore' });
  const ended = once(up, 'exit');
  onTestFinished(async () => {
    up.kill('SIGTERM');
    await ended;
    build.close();
    rmSync(dir, { recursive: true });
  }, 60_000);
  await eventually(() => expect(existsSync(socket)).toBe(true));
  const listOf = async (user) => JSON.parse((await user('jobs', '--json')).out).jobs.map(({ id }) => id);
  const queue = async (user, ...args) => (await user('submit', ...args)).out;

  const command = await queue(owner, '--', 'echo', 'canary');
  const running = await queue(owner, '--', 'sleep', '600');
  const said = await queue(ann, 'say', 'word=hello');
  const later = await queue(ann, '--delay', '1h', 'say', 'word=later');
  await owner('schedules', 'add', '--name', 'nightly', '--cron', '0 0 29 2 *', 'say', 'word=canary');
  expect(await ann('wait', said)).toMatchObject({ code: 0, out: expect.stringContaining('hello') });
  await owner('restart', 'broker', '--wait');

  for (const args of [
    ['wait', command],
    ['wait', said],
    ['cancel', running],
    ['submit', '--after', said, 'say', 'word=x'],
  ]) {
    const { code, out, err } = await bob(...args);
    expect([code !== 0, out], err).toEqual([true, '']);
  }
  await bob('cancel', '--all');
  expect([await listOf(bob), await listOf(ann)]).toEqual([[], [later, said]]);
  expect((await bob('schedules')).out).not.toContain('nightly');
  const add = (user, name, word) => user('schedules', 'add', '--name', name, '--cron', '0 0 29 2 *', 'say', word);
  expect(await add(owner, 'nightly', 'word=new')).toMatchObject({ code: 0 });
  await add(ann, 'anns', 'word=kept');
  expect(await add(owner, 'anns', 'word=new')).toMatchObject({ err: expect.stringContaining('remove it first') });
  expect((await ann('schedules')).out).toContain('kept');
  expect(await ann('cancel', '--all')).toMatchObject({ code: 0 });
  expect(await ann('retry', later)).toMatchObject({ code: 0 });
  expect((await owner('jobs', running)).out).toContain('running');
  expect(await listOf(owner)).toEqual([later, said, running, command]);

  const status = await eventually(async () => {
    const found = await ann('status');
    expect(found).toMatchObject({ code: 0, out: expect.stringContaining('reelhost is healthy') });
    return found.out;
  });
  expect(status).toContain("only the host's owner can see");
  expect(status).toContain('no job of yours is running');
  expect(status).not.toMatch(/EACCES|sleep|nightly/);
  expect(JSON.parse((await ann('status', '--json')).out).warnings).toMatchObject([{ code: 'owner_only' }]);
  for (const flags of [[], ['--live']])
    await eventually(async () => expect(await ann('health', ...flags)).toMatchObject({ code: 0, out: 'ok' }));
  expect((await root('status')).out).toMatch(/owner can see other users' private jobs.*no job of yours/s);
  for (const refused of [ann('stop'), ann('pause'), ann('pause', 'say'), root('resume')])
    expect((await refused).err).toContain("only the host's owner can do this");
  for (const member of [ann, root])
    expect((await member('edit', '--all')).err).toContain("only the host's owner can edit commands");
  expect(await owner('resume')).toMatchObject({ code: 0 });
  const { checks } = JSON.parse((await ann('doctor', '--json')).out);
  expect(checks.find(({ code }) => code === 'socket')).toMatchObject({
    state: 'skip',
    message: expect.stringContaining("only the host's owner"),
  });
  expect((await owner('status')).out).not.toContain("only the host's owner");

  // The step of a member's job is the owner's, because the owner's script has submitted it.
  await owner('cancel', running);
  const script = await queue(ann, 'script');
  expect(await ann('wait', script)).toMatchObject({ code: 1, err: expect.stringContaining('exit') });
  expect(await ann('jobs', script)).toMatchObject({ code: 0, out: expect.stringContaining('failed') });
});
