/** A broker that is started for one command leaves to the next host what depends on that host's limits. */
import { existsSync, readFileSync, rmSync } from 'node:fs';
import { setTimeout as wait } from 'node:timers/promises';
import { processMark, processTable } from '@reelhost/daemon/platform/processes';
import { until } from '@reelhost/fixtures/harness';
import { afterEach, expect, it } from 'vitest';
import { User } from '../../../tests/user.js';
import { readUpStatus } from '../state-dir/status-file.js';
import { withBroker } from './broker-access.js';

const CONFIG = `[broker]
args = ["--limit", "max_interruptions=100"]

[[task]]
name = "again"
idempotent = true
command = ["sh", "-c", "echo >> ~/runs; touch ~/began; until [ -e ~/end ]; do sleep 0.1; done"]

[[task]]
name = "once"
command = ["sh", "-c", "echo >> ~/runs; touch ~/began; until [ -e ~/end ]; do sleep 0.1; done"]
`;
const LONG_WAIT = { timeoutMs: 90_000 };

let user: User;
let places: { stateDir: string; socket: string };
let orphans: number[];

afterEach(() => {
  user.write('end');
  return user.leave();
}, 90_000);

/** Submits a job, and kills the whole host in each of its first runs. */
async function interruptedJob(times: number, task = 'again'): Promise<string> {
  user = new User(CONFIG);
  places = { stateDir: `${user.dir}/home/state`, socket: `${user.dir}/home/run/tay.sock` };
  let id: string | undefined;
  for (let run = 0; run < times; run += 1) {
    await user.start('up').says('broker.ready');
    id ??= await user.ok('submit', task);
    await until(() => existsSync(`${user.dir}/began`), LONG_WAIT);
    rmSync(`${user.dir}/began`);
    const up = readUpStatus(places.stateDir);
    const processes = [up, ...up.parts].filter(({ pid }) => pid !== null);
    // Tasks share a process, which may be gone before a second SIGKILL.
    const pids = new Set(processes.map(({ pid }) => pid));
    orphans = [...processTable()].filter(([, { parent }]) => pids.has(parent)).map(([pid]) => pid);
    for (const signal of ['SIGSTOP', 'SIGKILL']) for (const pid of pids) process.kill(pid, signal);
    await until(() => processes.every(({ pid, mark }) => processMark(pid) !== mark), LONG_WAIT);
  }
  return id;
}

it('a job that was interrupted more often than the default allows waits for the next host', async () => {
  const id = await interruptedJob(3);
  // A host's broker settles such a job within 30 ms. On a slow machine this wait only proves less.
  await withBroker(places, () => wait(500));
  expect(await user.job(id)).toMatchObject({ state: 'waiting' });
  expect(await user.ok('jobs', id)).toContain('it was interrupted');
  user.write('end');
  await user.start('up').says('broker.ready');
  expect((await user.run('wait', id)).code).toBe(0);
  expect(readFileSync(`${user.dir}/runs`, 'utf8')).toBe('\n'.repeat(4));
}, 300_000);

it('an interrupted job, which is listed as waiting, can be reordered and cancelled as such', async () => {
  const id = await interruptedJob(1);
  expect(await user.ok('priority', '5', id)).toContain('has priority 5');
  await user.ok('cancel', '--waiting');
  expect(await user.job(id)).toMatchObject({ state: 'cancelled' });
}, 180_000);

it('an interrupted job that may not run again has failed, and can be retried', async () => {
  const id = await interruptedJob(1, 'once');
  expect(await user.job(id)).toMatchObject({ state: 'failed' });
  expect(await user.run('wait', id)).toMatchObject({ code: 1, err: expect.stringContaining('executor_lost') });
  user.write('end');
  // A retry is refused while the executor's guard runs, which lasts until init has reaped the killed program.
  await until(() => orphans.every((pid) => processMark(pid) === null), LONG_WAIT);
  await user.ok('retry', '--failed', '--wait');
  expect(readFileSync(`${user.dir}/runs`, 'utf8')).toBe('\n'.repeat(2));
}, 180_000);
