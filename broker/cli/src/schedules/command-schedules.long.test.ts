/** `schedules add -- COMMAND`, on a host that starts on demand. */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, describe, expect, it } from 'vitest';
import { eventually, Owner } from '../../tests/owner.js';

const user = new Owner();
afterAll(() => user.leave(), 90_000);
const sh = (script) => user.spawn('sh', '-c', script).ended;
const folder = join(user.places.stateDir, 'commands');
const stored = () => readdirSync(folder).filter((name) => name.startsWith('schedule-'));
const schedules = async () => JSON.parse(await user.ok('schedules', '--json')).schedules;

describe('a scheduled command', { timeout: 180_000 }, () => {
  it("runs with its submitter's folder, variables and umask, also after a restart", async () => {
    user.write('sub/tools/tick', '#!/bin/sh\necho "$(pwd) $(umask) $KEY $SET $1" | tee -a ../runs', 0o700);
    const add = 'reelhost schedules add --every 2s --env SET=b -- tick --word';
    expect(await sh(`cd sub; umask 027; KEY=secret-a PATH=tools:$PATH ${add}`)).toMatchObject({
      code: 0,
      out: 'tick\n',
    });
    const [{ lastJobId, command, cwd }] = await schedules();
    expect([command, cwd]).toEqual(['tick --word', `${user.dir}/sub`]);
    const line = `${user.dir}/sub 0027 secret-a b --word`;
    expect(await user.ok('follow', lastJobId)).toBe(line);
    await user.ok('stop', '--wait');
    expect(await user.ok('schedules')).toContain('Start it: reelhost up');
    const before = user.runs().length;
    await user.ok('submit', '--', 'test', '1');
    await eventually(() => expect(user.runs().length).toBeGreaterThan(before + 1));
    expect(new Set(user.runs())).toEqual(new Set([line]));
    expect(await user.ok('jobs')).toMatch(/tick --word .*done/);
    const { out } = await user.run('status');
    expect(out).toMatch(/schedule {2}tick: command, next.*executor {2}commands with resources, /s);
    expect(out).not.toContain('reelhost.command');
  });

  it('cannot be given other times through the socket', async () => {
    const [{ task, args }] = await schedules();
    for (const declarationId of ['tick', 'other']) {
      const declared = user.ask((client) => client.schedule({ task, args, declarationId, everyMs: 1_000 }));
      await expect(declared).rejects.toMatchObject({ code: 'invalid_schedule' });
    }
    expect(await schedules()).toMatchObject([{ id: 'tick', everyMs: 2_000 }]);
  });

  it('leaves nothing behind when it is refused, replaced or removed, and its failed job can be retried', async () => {
    const add = (...words) => user.run('schedules', 'add', '--every', '1h', ...words);
    const first = stored();
    expect(await add('--', 'mkae')).toMatchObject({ code: 2, err: expect.stringContaining('no mkae on PATH') });
    expect(await add('--uses', 'tpu', '--', 'true')).toMatchObject({ code: 2 });
    expect(stored()).toEqual(first);
    expect(await add('--name', 'tick', '--overlap', 'queue', '--', 'test', '-e', 'ready')).toMatchObject({ code: 0 });
    expect(stored().map((name) => first.includes(name))).toEqual([false, false]);
    const id = await eventually(async () => JSON.parse(await user.ok('jobs', '--failed', '--json')).jobs[0].id);
    await user.ok('stop', '--wait');
    await user.ok('schedules', 'remove', 'tick');
    expect(stored()).toEqual([]);
    user.write('ready');
    await user.ok('retry', id, '--wait');
    const files = readdirSync(folder).filter((name) => name.includes('.'));
    expect(files.filter((name) => readFileSync(join(folder, name)).includes('secret-a'))).toEqual([]);
  });

  it('flushes only its declared outputs, as a submitted or retried command does', async () => {
    const missing = `the output ${user.dir}/typo cannot be flushed`;
    const outputs = ['--outputs', 'made', '--outputs', 'typo', '--'];
    await user.ok('schedules', 'add', '--every', '1h', ...outputs, 'touch', 'made');
    expect((await user.run('follow', (await schedules())[0].lastJobId)).err).toContain(missing);
    await user.ok('schedules', 'remove', 'touch');
    const { id } = JSON.parse((await user.run('submit', '--wait', '--json', ...outputs, 'rm', 'later')).out);
    user.write('later');
    await user.ok('retry', id);
    expect((await user.run('follow', id)).err).toContain(missing);
    const none = await user.ok('submit', '--no-outputs', '--', 'true');
    expect(JSON.parse(readFileSync(join(folder, `${none}.command`), 'utf8')).outputs).toEqual([]);
    expect(await user.ok('jobs', id)).toContain(`outputs    ${user.dir}/made ${user.dir}/typo\n`);
    expect(await user.ok('jobs', none)).toContain('outputs    none\n');
    for (const words of [['--no-outputs', ...outputs], ['--outputs', '', '--'], ['--no-outputs']])
      expect(await user.run('submit', ...words, 'true')).toMatchObject({
        code: 2,
        err: expect.stringContaining('outputs'),
      });
  });

  it('skips its times while a job of a removed schedule of that name is unfinished, and says so', async () => {
    const add = (...words) => user.run('schedules', 'add', '--name', 'same', '--every', '1h', '--', ...words);
    const shown = async () => (await schedules()).find(({ id }) => id === 'same');
    expect((await add('sleep', '1000')).err).not.toContain('note:');
    const { lastJobId } = await shown();
    await user.ok('schedules', 'remove', 'same');
    expect((await add('true')).err).toContain(`same skips its times until its earlier job ${lastJobId.slice(0, 8)}`);
    expect(await shown()).toMatchObject({ lastAt: null, lastJobId });
    await user.ok('schedules', 'remove', 'same');
    await user.ok('cancel', lastJobId);
  });

  it('keeps its next time when it is added again, but takes the new variables', async () => {
    const add = async (key, every, word) => {
      await sh(`KEY=${key} reelhost schedules add --name daily --overlap allow --every ${every} -- test ${word}`);
      const { nextAt, lastJobId } = (await schedules()).find(({ id }) => id === 'daily');
      return { nextAt, lastJobId };
    };
    const first = await add('old-key', '24h', 'a');
    expect(await add('new-key', '24h', 'a')).toEqual(first);
    expect(stored().some((name) => readFileSync(join(folder, name)).includes('new-key'))).toBe(true);
    const runs = [first, await add('new-key', '24h', 'b'), await add('new-key', '12h', 'b')];
    expect(new Set(runs.map(({ lastJobId }) => lastJobId)).size).toBe(3);
    await user.ok('schedules', 'remove', 'daily');
  });

  it('stays a command with key=value, as with submit, even if the host serves that name', async () => {
    user.configure('[[task]]\nname = "cat"\ncommand = ["cat", "{file}"]');
    const add = async (name, ...words) =>
      JSON.parse(await user.ok('schedules', 'add', '--json', '--name', name, '--cron', '0 0 29 2 *', ...words));
    expect(await add('task', 'cat', 'file=a')).toMatchObject({ task: 'cat', args: { file: 'a' } });
    await add('command', '--', 'cat', 'file=a');
    expect((await schedules()).find(({ id }) => id === 'command').command).toMatch(/^cat '?file=a/);
  });
});
