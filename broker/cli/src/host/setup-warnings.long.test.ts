/** The host says what it ignores, and says nothing about a set-up that is right. */
import { copyFileSync, readFileSync, renameSync, utimesSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { BrokerHome, requires } from '@reelhost/fixtures/harness';
import { describe, expect } from 'vitest';
import { eventually, type Owner, python, test } from '../../tests/owner.js';
import { readUpStatus } from '../client/state-dir/status-file.js';

const STT = fileURLToPath(new URL('../../tests/stt.py', import.meta.url));
const WATCH = '[[watch]]\nfolder = "~/bin"\nout = "~/done"\npreset = "web-1080p"\n';
const BRIDGE = '[bridge]\ngateway = "wss://gateway.invalid"\npool_credential_file = "credential"\n';

const task = (name: string, ...command: string[]) =>
  `[[task]]\nname = "${name}"\ncommand = ${JSON.stringify(command)}\n`;
const warningCodes = async (owner: Owner) => (await owner.status()).warnings.map(({ code }) => code);

describe.concurrent('a warning names', () => {
  test.runIf(requires('python'))('an edited script or configuration, until it is applied', async ({ owner }) => {
    const script = join(owner.dir, 'stt.py');
    copyFileSync(STT, script);
    owner.write('runs');
    const nested = task('nested', 'sh', '-c', 'reelhost submit stt name=nested 2>nested.err');
    const config = python('stt', 'count = 2\nargs = ["runs"]').replace(STT, 'stt.py') + nested;
    await owner.up(config + task('say', 'echo', 'old'));
    const submit = () => owner.run('submit', 'stt', 'name=a', '--wait');
    await owner.ended(await owner.enqueue('stt', { name: 'writes the file in its arguments' }));
    await eventually(async () => expect(await warningCodes(owner)).toEqual([]));
    await eventually(() => expect(readUpStatus(owner.places.stateDir).scripts).toHaveLength(2));
    expect((await owner.status()).up).not.toHaveProperty('scripts');
    utimesSync(script, new Date(), new Date());
    expect((await submit()).err).not.toContain('warning');
    const pids = await owner.pids();

    owner.write('stt.py', readFileSync(STT, 'utf8').replace('"nice"', '"edited"'));
    const warning = `warning: ${script} has changed since the executor stt started, so the old code still runs; to load it: reelhost restart stt\n`;
    expect(await submit()).toEqual({
      code: 0,
      out: expect.stringContaining('nice'),
      err: expect.stringContaining(warning),
    });
    expect(await owner.run('reload')).toEqual({ code: 0, out: 'nothing has changed\n', err: warning });
    expect(await owner.pids()).toEqual(pids);

    owner.configure(config + task('say', 'echo', 'new'));
    const stale = await owner.run('submit', 'say', '--wait');
    expect(stale).toMatchObject({ code: 0, out: expect.stringContaining('old') });
    expect(stale.err).toMatch(/warning: .*config\.toml has changed .*: reelhost reload/);
    expect(stale.err).not.toContain('stt.py');
    await owner.ok('submit', 'nested', '--wait');
    expect(readFileSync(join(owner.dir, 'nested.err'), 'utf8')).toBe('');

    await owner.ok('restart', 'stt', '--wait');
    expect(await owner.run('reload', '--wait')).toMatchObject({ code: 0, err: '' });
    expect(await submit()).toEqual({
      code: 0,
      out: expect.stringContaining('edited'),
      err: expect.not.stringContaining('warning'),
    });
  });

  test('the tables that a host on demand ignores', async ({ owner }) => {
    const say = task('say', 'echo');
    owner.configure(`${say}${BRIDGE}enabled = false\n`);
    await owner.ok('submit', 'say', '--wait');
    expect(await warningCodes(owner)).not.toContain('config_ignored');

    owner.configure(say + WATCH + BRIDGE);
    const warning = expect.stringMatching(/on demand, so it ignores \[\[watch\]\] and \[bridge\].*: reelhost up/s);
    await eventually(async () => expect(await owner.run('status')).toMatchObject({ code: 0, out: warning }));
    expect(await owner.run('reload')).toMatchObject({ code: 0, err: warning });

    owner.configure(task('say', 'echo', 'new'));
    expect((await owner.run('submit', 'say', '--wait')).err).not.toContain('has changed');
    expect(await warningCodes(owner)).not.toContain('config_ignored');
  });

  test('a journal that was replaced, until the broker restarts', async ({ owner }) => {
    const up = await owner.up(task('say', 'echo'));
    await eventually(async () => expect(await owner.status()).toMatchObject({ state: 'healthy', warnings: [] }));
    const other = new BrokerHome();
    try {
      await (await other.start()).stop();
      copyFileSync(join(other.stateDir, 'broker.sqlite'), join(owner.dir, 'other'));
    } finally {
      await other.close();
    }
    renameSync(join(owner.dir, 'other'), join(owner.places.stateDir, 'broker.sqlite'));
    await up.says('journal.lost');
    await eventually(async () =>
      expect(await owner.status()).toMatchObject({ state: 'healthy', warnings: [{ code: 'journal_lost' }] }),
    );
    const warning = /may have lost jobs: another journal .*\n.*submit the missing jobs again/;
    await eventually(async () => expect(await owner.ok('status')).toMatch(warning));
    await owner.ok('restart', 'broker', '--wait');
    await eventually(async () => expect(await owner.status()).toMatchObject({ state: 'healthy', warnings: [] }));
  });
});
