/** The check for edits must not make a command, or the host's stop, wait for a mount that hangs. */
import { appendFileSync, copyFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { FaultyDisk, requires, Scope } from '@reelhost/fixtures/harness';
import { describe, expect } from 'vitest';
import { eventually, test as ownerTest, python } from '../../tests/owner.js';
import { readUpStatus } from '../client/state-dir/status-file.js';

const STT = fileURLToPath(new URL('../../tests/stt.py', import.meta.url));

const test = ownerTest.extend<{ disk: FaultyDisk }>({
  // Because it depends on `owner`, the disk thaws before that fixture stops its host.
  disk: async ({ owner: _ }, use) => {
    const scope = new Scope();
    await use(await FaultyDisk.mount(scope));
    await scope.close();
  },
});

describe.runIf(requires('faulty-disk', 'python'))('while a mount hangs', () => {
  test("with an executor's script, submit, reload and stop work", async ({ owner, disk }) => {
    copyFileSync(STT, join(disk.backing, 'stt.py'));
    const executor = python('stt', 'stop_sec = 1').replace(STT, join(disk.dir, 'stt.py'));
    const up = await owner.up(executor);
    const submit = () => owner.run('submit', 'stt', 'name=a', '--wait');
    await eventually(() => expect(readUpStatus(owner.places.stateDir).scripts).toHaveLength(1));
    await owner.ended(await owner.enqueue('stt', { name: 'first' }));
    appendFileSync(join(disk.dir, 'stt.py'), '# edited\n');
    expect((await submit()).err).toContain('the old code still runs');

    disk.freeze();
    expect(await submit()).toMatchObject({ code: 0, out: expect.stringContaining('nice') });
    expect(await owner.ok('reload')).toBe('nothing has changed');

    const pidOf = async () => (await owner.pids())['executor stt'];
    const pid = await pidOf();
    process.kill(pid, 'SIGKILL');
    await eventually(async () => expect([pid, null]).not.toContain(await pidOf()));
    await owner.ok('stop', '--now');
    expect((await up.ended).code).toBe(0);
  });

  test('with the configuration, submit works', async ({ owner, disk }) => {
    writeFileSync(join(disk.backing, 'c.toml'), '[[task]]\nname = "say"\ncommand = ["echo", "hello"]\n');
    await owner.start('up', '--config', join(disk.dir, 'c.toml')).says('executor.ready');
    disk.freeze();
    expect(await owner.ok('submit', 'say', '--wait')).toContain('hello');
  });
});
