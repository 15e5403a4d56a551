/** Bad names and stopped commands, in a real container engine. */
import { randomUUID } from 'node:crypto';
import { rmSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { Engine } from '@reelhost/containers/engine';
import { BrokerHome, type DaemonProcess, Scope, spawnReelhost } from '@reelhost/fixtures/harness';
import { BrokerClient } from '@reelhost/sdk';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { describeWithEngine, ENGINE, openBoxKit, removeSessions, sh, testImage, thingsOf } from './box/box.test-kit.js';
import { runInside } from './box/run-inside.js';
import { TASK } from './compose.js';
import { exec } from './ops/exec.js';
import { openKit } from './workspace.test-kit.js';

describeWithEngine('a workspace session', () => {
  const scope = new Scope();
  let executor: DaemonProcess;
  let dir = '';
  let op = async (_name, _args, _spec) => undefined;
  beforeAll(async () => {
    const home = scope.use(new BrokerHome());
    await home.start();
    executor = spawnReelhost(scope, [
      'executor',
      'remotion',
      '--socket',
      home.socket,
      '--engine',
      ENGINE,
      '--image',
      await testImage(),
    ]);
    scope.defer('executor', () => executor.stop(60_000));
    await executor.event('executor.ready', { timeoutMs: 60_000 });
    const client = scope.use(await BrokerClient.connect({ socketPath: home.socket }));
    const place = { sessionId: randomUUID(), task: TASK };
    ({ dir } = await client.openSession(place));
    op = async (name, args, spec = {}) => {
      const job = await client.enqueue({
        ...place,
        timeoutMs: 120_000,
        args: { op: name, args, session: { dir, spec } },
      });
      const { result, error } = await job.outcome;
      return result ?? error.type;
    };
  });
  afterAll(() => scope.close());

  it.each(['../../etc', '/etc', '..', 'C:\\a', '~/a', 'a\0', '%2e%2e'])(
    'refuses %j as a template or output [RB-REM-03]',
    async (name) => {
      for (const template of [{ name }, { name: 'a', version: name }])
        expect(await op('status', {}, { template })).toBe('invalid_path');
      expect(await op('render', { compositionId: 'Main', putUrl: 'unused', outputName: name })).toBe('invalid_path');
    },
  );

  it.each([
    {},
    { command: ['npm'] },
    { command: 'npm', args: 'run build' },
    { command: 'npm', args: ['run', 1] },
    { command: 'npm', args: ['run', 'build'], timeoutSec: -1 },
  ])('refuses the exec %j [RB-REM-04]', async (args) => {
    expect(await op('exec', args)).toBe('exec_not_allowed');
  });

  it('keeps the kinds and error codes that openapi.json shows for the template remotion-basic', async () => {
    const answers = async (name) => {
      const spec = { template: { name, version: '1' } };
      const { entries } = await op('listFiles', { path: '.', depth: 1 }, spec);
      return [entries[0].kind, await op('readFile', { path: 'absent' }, spec)];
    };
    expect(await answers('remotion-basic')).toEqual(['directory', 'invalid_path']);
    expect(await answers('default')).toEqual(['dir', 'not_found']);
  });

  it('takes ordinary templates and names with a dash, and always closes', async () => {
    const path = '-a/--b';
    expect(
      await op('writeFile', { path, content: 'x' }, { template: { name: '@org/basic', version: '~1.2' } }),
    ).toMatchObject({ bytes: 1 });
    expect(await op('readFile', { path })).toMatchObject({ content: 'x' });
    expect(await op('listFiles', { path: '-a' })).toMatchObject({ entries: [{ path }] });
    const { sha256 } = await op('writeFile', { path, content: 'y' });
    expect(await op('hydrate', { manifest: [{ path, sha256, url: 'unused' }] })).toMatchObject({ skipped: 1 });
    expect(await op('deletePath', { path })).toEqual({ deleted: true });
    expect(await op('readFile', { path: '-a/../../b' })).toBe('invalid_path');
    expect(await op('close', {}, { template: { name: '/etc' } })).toEqual({});
  });

  it('has no command that outlives its executor, which alone watches the disk', async () => {
    // The session was closed. Without its mark it gets a new workspace.
    rmSync(join(dir, 'workspace'));
    await op('writeFile', { path: 'still', content: 'sleep 600' });
    const [volumeContainer] = await thingsOf({ dir }, 'workspace');
    const Cmd = ['sh', '-c', 'mkdir node_modules/.bin && ln -s /usr/local/bin/sh node_modules/.bin/remotion'];
    await runInside(new Engine(ENGINE.replace('unix://', '')), volumeContainer, { Cmd }, new AbortController().signal);
    const ended = op('exec', { command: 'npx', args: ['remotion', 'still'] });
    const commands = async () => (await thingsOf({ dir }, 'command')).length;
    await expect.poll(commands, { timeout: 60_000 }).toBe(1);
    executor.signal('SIGKILL');
    await expect.poll(commands, { timeout: 60_000 }).toBe(0);
    expect(await ended).toBe('executor_lost');
    await removeSessions(dirname(dir));
  });
});

describeWithEngine('a stopped exec', () => {
  const scope = new Scope();
  afterAll(() => scope.close());

  it.each([
    ['timeout', 'sleep 600', 15],
    // A breach kills the container at once, so the output must have left it by then.
    ['disk_full', 'sleep 4; cat /dev/zero > big', 120],
  ])('keeps its output at %s', async (code, last, timeoutSec) => {
    const workspace = await scope.use(await openBoxKit()).open();
    const kit = scope.use(await openKit(60, workspace));
    await sh(workspace, 'mkdir node_modules/.bin && ln -s /usr/local/bin/sh node_modules/.bin/remotion');
    await kit.op('writeFile', {
      path: 'still',
      content: `echo first; head -c 999999 /dev/zero; echo last; echo why >&2; ${last}`,
    });
    const run = { files: workspace, signal: new AbortController().signal, timeLimitMs: timeoutSec * 1_000 };
    const error = await exec({ command: 'npx', args: ['remotion', 'still'] }, run).catch((thrown) => thrown);
    expect(error).toMatchObject({ code, message: expect.stringMatching(/stdout:\nfirst.*last.*stderr:\nwhy/s) });
    expect(error.message.length).toBeLessThan(4_000);
    expect(error.details.stdout).toMatch(/^first.*left out.*last/s);
    expect(JSON.stringify(error.details).length).toBeLessThan(16_384);
  });
});
