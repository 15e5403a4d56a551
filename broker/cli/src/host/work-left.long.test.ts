/** What the commands make of work that the broker cannot see on a connected executor, or while there is no broker. */
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { HOST_FILES } from '@reelhost/daemon/host/host-files';
import { requires } from '@reelhost/fixtures/harness';
import { describe, expect } from 'vitest';
import { eventually, type Owner, python, test } from '../../tests/owner.js';
import { withBroker } from '../client/connect/broker-access.js';
import { readUpStatus } from '../client/state-dir/status-file.js';
import { askWhatRuns } from './work-left.js';

const WAITS = 'its broker does not answer; waiting for it';
const HOLD = `["sh", "-c", 'echo began >> runs; until [ -e end ]; do sleep 0.1; done; echo ended >> runs']`;
const task = (keys = '') => `[[task]]\nname = "hold"\ncommand = ${HOLD}\n${keys}\n`;

function partOf(owner: Owner, name: string) {
  return readUpStatus(owner.places.stateDir).parts.find((part) => part.name === name);
}

async function runJob(owner: Owner) {
  const id = await owner.enqueue('hold', {}, { cwd: owner.dir });
  await eventually(() => expect(owner.runs()).toEqual(['began']));
  return id;
}

async function whileFrozen<T>(pid: number, work: () => Promise<T>) {
  process.kill(pid, 'SIGSTOP');
  try {
    return await work();
  } finally {
    process.kill(pid, 'SIGCONT');
  }
}

describe.concurrent('what runs on a host', () => {
  test('during a restart of the broker, commands wait for the next one or say that the jobs are unknown', async ({
    owner,
  }) => {
    const up = await owner.up(task());
    const id = await runJob(owner);
    const [cancel, jobs, wait, pause, submit] = await whileFrozen(up.child.pid, async () => {
      process.kill(partOf(owner, 'broker').pid, 'SIGKILL');
      const submit = owner.start('submit', 'hold', '--delay', '1h');
      const commands = [
        ['cancel', '--waiting'],
        ['jobs', id, '--json'],
        ['wait', id],
        ['pause', '--wait'],
      ];
      const started = commands.map((words) => owner.start(...words));
      for (const command of started) await command.says(WAITS);
      const hurried = { ...owner.places, brokerWithinMs: 0 };
      const cannotTell = { code: 4, message: expect.stringContaining('cannot tell what runs') };
      await expect(askWhatRuns(hurried)).rejects.toMatchObject(cannotTell);
      await expect(withBroker(hurried, async () => 'borrowed')).rejects.toMatchObject(cannotTell);
      for (const word of ['wait', 'follow'])
        expect(await owner.run(word, id, '--timeout', '1s')).toMatchObject({ code: 6 });
      return [...started, submit];
    });
    expect((await cancel.ended).code).toBe(0);
    expect(JSON.parse((await jobs.ended).out)).toMatchObject({ state: 'running' });
    expect(await submit.ended).toMatchObject({ code: 0, err: expect.not.stringContaining('starting a host') });
    expect(pause.child.exitCode).toBeNull();
    owner.write('end');
    expect(await pause.ended).toMatchObject({ code: 0, out: expect.stringContaining('No job runs now.') });
    expect(owner.runs()).toEqual(['began', 'ended']);
    expect((await wait.ended).code).toBe(0);
  });

  test('pause --wait counts the jobs that still run', async ({ owner }) => {
    await owner.up(task('concurrency = 2'));
    const id = await runJob(owner);
    await owner.enqueue('hold', {}, { cwd: owner.dir });
    await eventually(() => expect(owner.runs()).toEqual(['began', 'began']));
    expect(await owner.ok('pause')).toMatch(/2 jobs still running \(.+ and 1 more\)/);
    const pause = owner.start('pause', '--wait');
    await pause.says('2 jobs: still running');
    await owner.ok('cancel', id);
    await pause.says('1 job: still running');
    owner.write('end');
    expect((await pause.ended).code).toBe(0);
  });

  test('pause --wait fails when the pause is resumed or runs out first', async ({ owner }) => {
    await owner.up(task('ignore_pause = true'));
    await runJob(owner);
    const failure = { code: 4, err: expect.stringContaining('the pause ended during the wait') };
    await owner.ok('pause', '--for', '1h');
    const pause = owner.start('pause', '--wait');
    await pause.says('still running');
    await owner.ok('resume');
    expect(await pause.ended).toMatchObject(failure);
    for (const flags of [[], ['--json'], ['--now'], ['--now', '--json']])
      expect(await owner.run('pause', '--wait', '--for', '1s', ...flags)).toMatchObject(failure);
    expect(owner.runs()).toEqual(['began']);
  });

  test('stop during a restart of the broker says that the jobs are unknown, and lets the job finish', async ({
    owner,
  }) => {
    await owner.up(`${task('stop_sec = 1')}[restart]\nfirst_pause_ms = 60000\nmax_pause_ms = 60000\n`);
    await runJob(owner);
    process.kill(partOf(owner, 'broker').pid, 'SIGKILL');
    expect(JSON.parse(await owner.ok('stop', '--drain', '--json'))).toMatchObject({
      jobsUnknown: true,
      stopped: false,
    });
    owner.write('end');
    await eventually(() => expect(owner.runs()).toEqual(['began', 'ended']));
  });

  test.for(['restart hold --drain', 'reload', 'stop --drain'])(
    '%s waits for a job whose executor the next broker still awaits',
    async (words, { owner }) => {
      await owner.up(task('stop_sec = 1'));
      const id = await runJob(owner);
      const { generation } = (await owner.status()).broker.stats;
      const command = await whileFrozen(partOf(owner, 'task hold').pid, async () => {
        process.kill(partOf(owner, 'broker').pid, 'SIGKILL');
        await eventually(async () => expect((await owner.status()).broker.stats.generation).toBe(generation + 1));
        owner.configure(task('stop_sec = 2'));
        const command = owner.start(...words.split(' '), '--wait');
        await eventually(() => expect(partOf(owner, 'task hold').leavesAfter).toEqual([`hold ${id.slice(0, 8)}`]));
        return command;
      });
      owner.write('end');
      expect((await command.ended).code).toBe(0);
      expect(await owner.job(id)).toMatchObject({ state: 'done' });
      expect(owner.runs()).toEqual(['began', 'ended']);
    },
  );

  test.for(['pause', 'stop --drain', 'stop'])(
    '%s --wait lets a job run that waits for the end of a standby',
    async (words, { owner }) => {
      const up = await owner.up(`idle_stop_sec = 1\n${task()}`);
      await eventually(() => expect(partOf(owner, 'task hold').phase).toBe('standby'));
      owner.write('end');
      const { id, command } = await whileFrozen(up.child.pid, async () => {
        const id = await owner.enqueue('hold', {}, { cwd: owner.dir });
        const command = owner.start(...words.split(' '), '--wait');
        if (words === 'pause') await command.says('1 job');
        else
          await eventually(() =>
            expect(readdirSync(join(owner.places.stateDir, HOST_FILES.upRequests))).not.toEqual([]),
          );
        return { id, command };
      });
      expect((await command.ended).code).toBe(0);
      expect(await owner.job(id)).toMatchObject({ state: 'done' });
    },
  );

  test.runIf(requires('python'))(
    'status names a job that has timed out and still holds its slot',
    async ({ owner }) => {
      await owner.up(python('block', 'args = ["--once"]'));
      const id = await owner.enqueue('block', { name: 'a', sleep: 600 }, { timeoutMs: 2_000 });
      await owner.ended(id);
      const { out } = await owner.run('status');
      expect(out).toContain(`${id.slice(0, 8)}  block  ended, but its work still holds its slot`);
      expect(out).not.toContain('no job is running');
    },
  );
});
