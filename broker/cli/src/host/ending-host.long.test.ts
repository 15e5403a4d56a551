/** A command that submits a job meets a host that stops, or that ends between two of its requests. */
import { existsSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { requires, until } from '@reelhost/fixtures/harness';
import { test as base, describe, expect } from 'vitest';
import { User } from '../../tests/user.js';
import { isFfmpeg } from '../client/health/ffmpeg-probing.js';
import { readUpStatus } from '../client/state-dir/status-file.js';

const REELHOST = fileURLToPath(new URL('../../bin/reelhost.js', import.meta.url));
const CONFIG = `[[task]]
name = "long"
command = ["sh", "-c", "touch ~/began; until [ -e ~/end ]; do sleep 0.1; done"]
idempotent = true
stop_sec = 600
`;
const ENCODE = '-- -f lavfi -i testsrc=s=32x32:r=1:d=1 out.mkv'.split(' ');
const LONG_WAIT = { timeoutMs: 90_000 };

const test = base.extend<{ user: User }>({
  user: async ({ task: _ }, use) => {
    const user = new User(CONFIG);
    await use(user);
    user.write('end');
    await user.leave();
  },
});

/** Runs a command. The host ends just before the command sends its `nth` request that has this word. */
async function endHostAt(user: User, word: string, nth: number, ...words: string[]): Promise<void> {
  const hook = `import { execSync } from 'node:child_process';
import { Socket } from 'node:net';
const { write } = Socket.prototype;
let seen = 0;
Socket.prototype.write = function (data, ...rest) {
  if (String(data).includes('"${word}"') && ++seen === ${nth}) execSync('touch end; reelhost stop --wait; touch ended');
  return write.call(this, data, ...rest);
};`;
  user.write('hook.mjs', hook);
  const { code, err } = await user.spawn(process.execPath, '--import', './hook.mjs', REELHOST, ...words).ended;
  expect(code, err).toBe(0);
  expect(existsSync(`${user.dir}/ended`)).toBe(true);
}

/** Leaves a host that has stopped its ffmpeg executor, and gives a task its `stop_sec`. */
async function drain(user: User): Promise<void> {
  await user.ok('submit', 'long');
  await until(() => existsSync(`${user.dir}/began`), LONG_WAIT);
  await user.ok('stop');
  await until(() => readUpStatus(`${user.dir}/home/state`)?.parts.find(isFfmpeg)?.phase === 'stopped', LONG_WAIT);
}

describe.runIf(requires('system-ffmpeg')).concurrent('run', () => {
  test.for([
    ['hello', 1],
    ['inspect', 1],
    ['inspect', 2],
  ] as const)('starts a new host if a stopping one ends at %s number %i', async ([type, nth], { user }) => {
    await drain(user);
    await endHostAt(user, type, nth, 'run', ...ENCODE);
    expect(existsSync(`${user.dir}/out.mkv`)).toBe(true);
  });

  test.for(['jobs', 'enqueue'])('--after starts a new host if a ready one ends at %s', async (type, { user }) => {
    user.write('end');
    const first = await user.ok('submit', 'long');
    await endHostAt(user, type, 1, 'run', '--after', first, ...ENCODE);
    expect(JSON.parse(await user.ok('jobs', '--json')).jobs).toMatchObject([{ state: 'done' }, { state: 'done' }]);
  });

  test('queues its job at a host that has stopped ffmpeg and finishes other work', async ({ user }) => {
    await drain(user);
    const { code, out, err } = await user.run('run', '--detach', ...ENCODE);
    expect(code, err).toBe(0);
    expect(err).toContain('new jobs wait for its next start');
    expect(await user.job(out.trim())).toMatchObject({ state: 'waiting' });
  });
});

test('submit starts a new host if one ends before it has the job', async ({ user }) => {
  await endHostAt(user, 'enqueue', 1, 'submit', '--wait', '--', 'mkdir', 'once');
  expect(JSON.parse(await user.ok('jobs', '--json')).jobs).toMatchObject([{ state: 'done' }]);
});
