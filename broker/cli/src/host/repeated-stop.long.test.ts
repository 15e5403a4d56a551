/** Stops that meet each other, and `up` that takes over, while a job runs that may not run again. */
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { until } from '@reelhost/fixtures/harness';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { User } from '../../tests/user.js';
import { askToStop } from '../client/host/requests.js';
import { readUpStatus } from '../client/state-dir/status-file.js';

const REELHOST = fileURLToPath(new URL('../../bin/reelhost.js', import.meta.url));
const CONFIG = `[[task]]
name = "long"
command = ["sh", "-c", "touch ~/began; until [ -e ~/end ]; do sleep 0.1; done"]
`;
/** A command that imports this module reaches none of its deadlines, however slow the machine is. */
const FROZEN_CLOCK = 'const now = Date.now(); Date.now = () => now;';
const LONG_WAIT = { timeoutMs: 90_000 };

let user: User;
let job: string;

beforeEach(() => {
  user = new User(CONFIG);
});
afterEach(() => {
  for (const name of ['end', 'signalled', 'never']) user.write(name);
  return user.leave();
}, 90_000);

async function startJob(): Promise<void> {
  job = await user.ok('submit', 'long');
  await until(() => existsSync(`${user.dir}/began`), LONG_WAIT);
}

/** Starts a host whose process outlasts its stop until `exitFile` exists. */
function startLingeringHost(exitFile: string) {
  const slowExit = `import { existsSync } from 'node:fs';
const timer = setInterval(() => existsSync('${user.dir}/${exitFile}') && clearInterval(timer), 50);`;
  user.write('slow-exit.mjs', slowExit);
  return user.spawn(process.execPath, '--import', './slow-exit.mjs', REELHOST, 'up');
}

it('stops that all find the host running let its job finish', async () => {
  await startJob();
  const state = `${user.dir}/home/state`;
  const { pid } = JSON.parse(readFileSync(`${state}/up.status.json`, 'utf8'));
  // A frozen host cannot show that it stops, so no command sees another one's request.
  process.kill(pid, 'SIGSTOP');
  const stops = [user.run('stop'), user.run('stop'), user.run('stop', '--drain')];
  const requests = (): string[] => readdirSync(`${state}/up.requests`).filter((name) => name.endsWith('.request'));
  await until(() => requests().length === 3, LONG_WAIT).finally(() => process.kill(pid, 'SIGCONT'));
  const ends = await Promise.all(stops);
  expect(ends.map(({ code }) => code)).toEqual([0, 0, 0]);
  for (const { out } of ends) expect(out).toMatch(/it finishes 1 job first|already stopping/);
  user.write('end');
  expect((await user.run('wait', job)).code).toBe(0);
  const log = await user.ok('logs');
  expect(log).toContain('starts on demand');
  expect(log).not.toContain('without waiting');
}, 180_000);

it('a stop takes effect when a frozen host continues after the command has ended', async () => {
  const up = user.start('up');
  await up.says('broker.ready');
  up.child.kill('SIGSTOP');
  const stop = await user.run('stop').finally(() => up.child.kill('SIGCONT'));
  expect(stop).toMatchObject({ code: 0, err: expect.stringContaining('has not confirmed the stop') });
  expect((await up.ended).code).toBe(0);
}, 180_000);

it('a stop for a host that has ended meanwhile leaves the next host running', async () => {
  const stateDir = `${user.dir}/home/state`;
  const first = user.start('up');
  await first.says('broker.ready');
  const found = readUpStatus(stateDir);
  await user.ok('stop', '--wait');
  await user.start('up').says('broker.ready');
  await askToStop(stateDir, found, { type: 'stop', by: 'a slow stop' });
  await user.ok('reload');
  await user.ok('reload');
  expect(readUpStatus(stateDir)).toMatchObject({ stopping: false });
}, 180_000);

it.for([
  ['lets a host exit that has already stopped', 'end', { exitCode: 0, signalCode: null }],
  ['ends a host that has already stopped but never exits', 'never', { exitCode: null, signalCode: 'SIGTERM' }],
] as const)('stop --now %s', { timeout: 180_000 }, async ([, exitFile, exit]) => {
  // After its first signal, the command blocks until the host has stopped. It creates `end` when it next waits.
  const slowStop = `import { execSync } from 'node:child_process';
const { kill } = process;
process.kill = (pid, signal) => {
  kill.call(process, pid, signal);
  if (signal !== 'SIGINT') return true;
  execSync('while [ -e home/state/up.status.json ]; do sleep 0.05; done');
  setTimeout(() => execSync('touch end'));
  return true;
};`;
  user.write('slow-stop.mjs', exitFile === 'end' ? slowStop + FROZEN_CLOCK : slowStop);
  const up = startLingeringHost(exitFile);
  await up.says('broker.ready');
  const stop = await user.spawn(process.execPath, '--import', './slow-stop.mjs', REELHOST, 'stop', '--now').ended;
  expect(stop.code, stop.err).toBe(0);
  expect(existsSync(`${user.dir}/end`)).toBe(true);
  await up.ended;
  expect({ exitCode: up.child.exitCode, signalCode: up.child.signalCode }).toEqual(exit);
});

it('a closing terminal ends a host that has already stopped but never exits', async () => {
  const up = startLingeringHost('never');
  await up.says('broker.ready');
  up.child.kill('SIGINT');
  await up.says('up.stopped');
  up.child.kill('SIGHUP');
  await up.ended;
  expect(up.child.signalCode).toBe('SIGHUP');
}, 180_000);

it.for(['SIGTERM', 'SIGINT'])('a host exits with 0 if %s keeps arriving', { timeout: 180_000 }, async (signal) => {
  const up = user.start('up');
  await up.says('broker.ready');
  const timer = setInterval(() => up.child.kill(signal), 1);
  const { err } = await up.ended.finally(() => clearInterval(timer));
  expect({ exitCode: up.child.exitCode, signalCode: up.child.signalCode }).toEqual({ exitCode: 0, signalCode: null });
  expect(err).toContain('up.stopped');
});

it('a host exits with 0 if it stops between the last look and the SIGTERM of stop --now', async () => {
  // The job keeps the host stopping until the command has decided to send SIGTERM.
  user.write(
    'slow-stop.mjs',
    `import { execSync } from 'node:child_process';
const { kill } = process;
process.kill = (pid, signal) => {
  if (signal === 'SIGTERM') execSync('touch end; while [ -e home/state/up.status.json ]; do sleep 0.05; done; sleep 0.2');
  kill.call(process, pid, signal);
  if (signal === 'SIGTERM') execSync('touch signalled');
  return true;
};`,
  );
  const up = startLingeringHost('signalled');
  await up.says('broker.ready');
  await startJob();
  const stop = await user.spawn(process.execPath, '--import', './slow-stop.mjs', REELHOST, 'stop', '--now').ended;
  expect(stop.code, stop.err).toBe(0);
  await up.ended;
  expect({ exitCode: up.child.exitCode, signalCode: up.child.signalCode }).toEqual({ exitCode: 0, signalCode: null });
}, 180_000);

it('stop --now forces a busy host without waiting for a deadline', async () => {
  const up = user.start('up');
  await up.says('broker.ready');
  await startJob();
  user.write('frozen.mjs', FROZEN_CLOCK);
  const stop = await user.spawn(process.execPath, '--import', './frozen.mjs', REELHOST, 'stop', '--now').ended;
  expect(stop.code, stop.err).toBe(0);
  expect(await up.ended).toMatchObject({ code: 0, err: expect.stringContaining('up.hurries') });
}, 180_000);

it('a second Ctrl-C waits for no job', async () => {
  const up = user.start('up');
  await up.says('broker.ready');
  await startJob();
  up.child.kill('SIGINT');
  await up.says('up.part_drains');
  up.child.kill('SIGINT');
  expect((await up.ended).err).toContain('up.hurries');
}, 180_000);

it('the first command ever runs although it was queued while `up` took over', async () => {
  await startJob();
  await user.start('up').says('up.awaits_predecessor');
  const command = await user.ok('submit', '--', 'touch', 'ran');
  user.write('end');
  await until(() => existsSync(`${user.dir}/ran`), LONG_WAIT);
  expect((await user.run('wait', job, command)).code).toBe(0);
}, 180_000);
