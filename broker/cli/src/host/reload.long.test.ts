/** Changing a running host: reload, restart, and the hand-over from a host that was started on demand. */
import { requires } from '@reelhost/fixtures/harness';
import { describe, expect } from 'vitest';
import { eventually, python, test } from '../../tests/owner.js';

const TRANSCRIBE =
  '[resources]\ngpu = 1\n\n[[task]]\nname = "transcribe"\ncommand = ["whisper", "{file}"]\nuses = ["gpu"]\n';
const WHISPER = '#!/bin/sh\necho "$1" >> runs\nuntil [ -e "$1" ]; do sleep 0.2; done\necho "heard $1"\n';

describe.runIf(requires('python')).concurrent('a running host', () => {
  test('reloads only what has changed, after its running jobs', async ({ owner }) => {
    await owner.up(python('same') + python('stt', 'stop_sec = 1') + python('gone'));
    const running = await owner.enqueue('stt', { name: 'running', until: 'end' });
    const queued = await owner.enqueue('stt', { name: 'queued' });
    await eventually(() => expect(owner.runs()).toEqual(['running']));
    const before = await owner.pids();
    expect(await owner.ok('reload')).toBe('nothing has changed');

    owner.configure(python('new') + python('stt', 'env = { MODEL = "large" }') + python('same'));
    expect((await owner.run('status')).out).toMatch(/config\.toml has changed.*\n.*reelhost reload/);
    expect(JSON.parse(await owner.ok('reload', '--json'))).toMatchObject({
      started: ['executor new'],
      restarted: ['executor stt'],
      stopped: ['executor gone'],
      unsettled: expect.arrayContaining([expect.objectContaining({ name: 'executor stt', state: 'draining' })]),
    });
    expect((await owner.run('status')).out).not.toContain('has changed');
    expect(await owner.ended(await owner.enqueue('new', { name: 'new' }))).toMatchObject({ state: 'completed' });
    owner.write('end');
    expect((await owner.ended(running)).result.model).toBeNull();
    expect((await owner.ended(queued)).result.model).toBe('large');
    expect(owner.runs()).toEqual(['running', 'new', 'queued']);
    await eventually(async () => expect(await owner.pids()).not.toHaveProperty('executor gone'));
    expect(await owner.pids()).toMatchObject({ broker: before.broker, 'executor same': before['executor same'] });
  });

  test('changes nothing for a bad file, and keeps a job through a new broker', async ({ owner }) => {
    await owner.up(python('stt', 'args = ["--once"]'));
    const id = await owner.enqueue('stt', { name: 'once', until: 'end' });
    await eventually(() => expect(owner.runs()).toEqual(['once']));
    const before = await owner.pids();
    for (const [text, reason] of [
      ['[[executor', 'line 1'],
      ['[[executor]]\nname = "x"\ncommand = ["no-such-program"]', 'there is no no-such-program on PATH'],
      ['[broker]\nargs = ["--durability", "none"]', '--durability'],
      ['state_dir = "elsewhere"', 'state_dir cannot change'],
    ]) {
      owner.configure(`${text}\n${python('new')}`);
      expect(await owner.run('reload')).toMatchObject({ code: 78, err: expect.stringContaining(reason) });
    }
    expect(await owner.pids()).toEqual(before);

    owner.configure(`[broker]\nargs = ["--durability", "normal"]\n${python('stt', 'args = ["--once"]')}`);
    expect(await owner.ok('reload', '--wait')).toBe('broker: restarted');
    owner.write('end');
    expect(await owner.ended(id)).toMatchObject({ state: 'completed', attempt: 1 });
  });

  test('restarts one executor, also one that was given up', async ({ owner }) => {
    owner.write('stt.broken');
    const up = await owner.up(`[restart]\nmax_deaths = 0\n${python('stt')}${python('other')}`);
    await up.says('up.part_given_up');
    const before = await owner.pids();
    expect((await owner.run('status')).out).toContain('reelhost restart stt');
    expect(await owner.run('restart', 'sst')).toMatchObject({
      code: 2,
      err: expect.stringContaining('broker, stt, other'),
    });
    expect(await owner.run('restart', 'stt', '--wait')).toMatchObject({
      code: 4,
      out: expect.stringContaining('does not run'),
    });
    owner.remove('stt.broken');
    expect(await owner.ok('restart', 'stt', '--wait')).toBe('executor stt: restarted');

    const id = await owner.enqueue('stt', { name: 'job', until: 'end' });
    await eventually(() => expect(owner.runs()).toEqual(['job']));
    await owner.ok('restart', 'stt', '--now', '--wait');
    owner.write('end');
    expect(await owner.ended(id)).toMatchObject({ state: 'completed', interruptions: 0 });
    expect(await owner.pids()).toEqual({ ...before, 'executor stt': expect.any(Number) });
  });

  test('shows holders, waiters and schedules, and takes a new capacity without a restart', async ({ owner }) => {
    owner.write('bin/whisper', WHISPER, 0o700);
    const config = TRANSCRIBE + python('stt', 'uses = ["gpu"]');
    await owner.up(config);
    const holder = await owner.ok('submit', 'transcribe', '{"file":"a.wav"}');
    await eventually(() => expect(owner.runs()).toEqual(['a.wav']));
    const waiter = await owner.enqueue('stt', { name: 'waiter' }, { priority: 5 });
    await owner.ask((client) => client.schedule({ declarationId: 'leap', task: 'stt', args: {}, cron: '0 3 29 2 *' }));
    await eventually(async () => {
      const shown = await owner.ok('status');
      expect(shown).toContain('resource  gpu, 1 of 1 in use');
      expect(shown).toContain(`held by  ${holder.slice(0, 8)}  transcribe`);
      expect(shown).toContain(`waiting  ${waiter.slice(0, 8)}  stt, priority 5`);
      expect(shown).toContain('schedule  leap: stt, next ');
      expect(shown).toContain('executor  task transcribe, ');
      expect(await owner.ok('metrics', 'write', '-')).toContain('reelhost_resource_waiting{resource="gpu"} 1');
    });
    const before = await owner.pids();
    owner.configure(config.replace('gpu = 1', 'gpu = 2'));
    expect(await owner.ok('reload')).toBe('resources: new settings applied');
    expect(await owner.ended(waiter)).toMatchObject({ state: 'completed' });
    expect(await owner.pids()).toEqual(before);
  });

  test('that was started on demand knows the tasks, and finishes one before up takes over', async ({ owner }) => {
    owner.write('bin/whisper', WHISPER, 0o700);
    owner.configure(TRANSCRIBE);
    const id = await owner.ok('submit', 'transcribe', '{"file":"a.wav"}');
    await eventually(() => expect(owner.runs()).toEqual(['a.wav']));
    const up = owner.start('up');
    await up.says('up.awaits_predecessor');
    owner.write('a.wav');
    await up.says('broker.ready');
    expect((await owner.ended(id)).result).toMatchObject({ exitCode: 0, stdout: 'heard a.wav\n' });
    expect(owner.runs()).toEqual(['a.wav']);
  });

  test('wins against on-demand hosts that start at the same moment', async ({ owner }) => {
    owner.configure(python('stt'));
    const onDemand = [owner.start('up', '--local'), owner.start('up', '--local')];
    const up = await owner.up();
    for (const { ended } of onDemand) expect([0, 5]).toContain((await ended).code);
    expect((await owner.status()).up.pid).toBe(up.child.pid);
    expect(await owner.ended(await owner.enqueue('stt', { name: 'job' }))).toMatchObject({ state: 'completed' });
  });

  test('feeds a task from a watched folder', async ({ owner }) => {
    owner.write('home/config/in/talk.wav', 'audio');
    await owner.up(
      `${python('stt')}[[watch]]\nfolder = "in"\ntask = "stt"\nargs = { name = "{in}" }\next = ["wav"]\npriority = -1\ntimeout_sec = 60`,
    );
    await eventually(() => expect(owner.runs()).toEqual([`${owner.dir}/home/config/in/talk.wav`]));
  });
});
