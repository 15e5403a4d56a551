import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, readdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { builtFile } from '@reelhost/session-ops/built-file';
import Docker from 'dockerode';
import { beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import type { BoxSession } from './box.js';
import {
  type BoxKit,
  describeWithEngine,
  openBoxKit,
  refusalOf,
  sh,
  testDocker,
  thingsOf,
  whenGone,
} from './box.test-kit.js';

/** Kills the volume container of a session, as an engine does when it stops. */
async function killVolumeContainer(session: BoxSession): Promise<Docker.Container> {
  const [id] = await thingsOf(session, 'workspace');
  const container = testDocker().getContainer(id as string);
  await container.kill();
  return container;
}

async function emptyVolume(container: Docker.Container): Promise<void> {
  const [{ Source }] = (await container.inspect()).Mounts;
  for (const name of readdirSync(Source)) rmSync(join(Source, name), { recursive: true });
}

describeWithEngine('a box in a real container engine', () => {
  let kit: BoxKit;
  beforeAll(async () => {
    kit = await openBoxKit();
    return kit.close;
  });

  it('is offered after the probe', () => {
    const digest = expect.stringMatching(/^sha256:[0-9a-f]{64}$/);
    expect(kit.said).toEqual([
      expect.objectContaining({ containerMode: expect.any(String), runtimeImageDigest: digest }),
    ]);
  });

  describe('a workspace', () => {
    it('stays when its executor is killed: the next one ends its command and has the files', async () => {
      const session = kit.session();
      const source = `
        const { openBoxes } = await import(${JSON.stringify(builtFile('./boxes.js', import.meta.url))});
        const options = ${JSON.stringify({ ...kit.options, log: undefined })};
        const log = { debug() {}, warn() {}, error() {} };
        const boxes = await openBoxes({ ...options, log, onContainment() {} });
        const signal = new AbortController().signal;
        const workspace = await boxes.open(${JSON.stringify(session)}, signal);
        const say = () => process.stdout.write('runs');
        const argv = ['sh', '-c', 'echo kept > file; echo; sleep 600'];
        await workspace.run({ argv, timeoutSec: 600, signal, onStdout: say, onStderr: say });`;
      const executor = spawn(process.execPath, ['--input-type=module', '-e', source], {
        stdio: ['ignore', 'pipe', 'inherit'],
      });
      await once(executor.stdout, 'data');
      // The engine passes output on before it lists the container as running.
      await expect.poll(() => thingsOf(session, 'command'), { timeout: 60_000 }).toHaveLength(1);
      executor.kill('SIGKILL');
      await once(executor, 'exit');
      expect(await thingsOf(session, 'command')).toHaveLength(1);
      const workspace = await kit.open(session);
      expect(await thingsOf(session, 'command')).toEqual([]);
      expect((await sh(workspace, 'cat file')).stdout).toBe('kept\n');
    });

    it('ends when it is cleared', async () => {
      const session = kit.session();
      const workspace = await kit.open(session);
      expect(await thingsOf(session)).toHaveLength(2);
      await workspace.clear();
      expect(await thingsOf(session)).toEqual([]);
    });

    it('is removed when its session folder is gone, and other workspaces stay', async () => {
      const [ended, other] = [kit.session(), kit.session()];
      await Promise.all([kit.open(ended), kit.open(other)]);
      rmSync(ended.dir, { recursive: true });
      await whenGone(ended);
      expect(await thingsOf(other)).toHaveLength(2);
    });

    it('ends with its session also when the executor stops at the same moment', async () => {
      const short = await openBoxKit();
      const session = short.session();
      await short.open(session);
      rmSync(session.dir, { recursive: true });
      await short.boxes.close();
      expect(await thingsOf(session)).toEqual([]);
      await short.close();
    });

    it('keeps its files when its containers are killed, and only the interrupted command fails', async () => {
      const session = kit.session();
      const workspace = await kit.open(session);
      const onStdout = vi.fn();
      const ended = sh(workspace, 'echo kept >> file; echo; sleep 600', { onStdout }).catch((error) => error);
      await expect.poll(() => onStdout, { timeout: 60_000 }).toHaveBeenCalled();
      await expect.poll(() => thingsOf(session, 'command'), { timeout: 60_000 }).toHaveLength(1);
      const [command] = await thingsOf(session, 'command');
      await killVolumeContainer(session);
      await testDocker().getContainer(command).kill();
      expect(await ended).toMatchObject({ code: 'container_unavailable', retryable: true });
      await killVolumeContainer(session);
      expect(await sh(workspace, 'cat file; exit 137')).toMatchObject({ exitCode: 137, stdout: 'kept\n' });
    });

    it('is not lost if its client has deleted every file', async () => {
      const session = kit.session();
      const workspace = await kit.open(session);
      for (const { path } of await workspace.list('.', 1)) await workspace.remove(path);
      await killVolumeContainer(session);
      expect(await workspace.list('.', 1)).toEqual([]);
    });

    it('is lost after a reboot, which may have truncated its files', async () => {
      const create = Docker.prototype.createContainer;
      const spy = vi.spyOn(Docker.prototype, 'createContainer').mockImplementation(function (request) {
        request._body.Labels['reelhost.generation'] = 'earlier-boot/pid:[1]/1/1';
        return create.call(this, request);
      });
      onTestFinished(() => spy.mockRestore());
      const session = kit.session();
      const workspace = await kit.open(session);
      await killVolumeContainer(session);
      await expect(workspace.look('package.json')).rejects.toThrow('the host has rebooted');
    });

    it.each([
      ['container was removed', (container: Docker.Container) => container.remove()],
      ['volume was emptied', emptyVolume],
    ])('whose %s is never replaced by an empty one', async (_name, lose) => {
      const session = kit.session();
      const workspace = await kit.open(session);
      await lose(await killVolumeContainer(session));
      expect(await refusalOf(workspace.look('package.json'))).toBe('container_unavailable');
      expect(await refusalOf(sh(workspace, 'ls'))).toBe('container_unavailable');
      expect(await refusalOf(kit.open(session).then((again) => again.look('package.json')))).toBe(
        'container_unavailable',
      );
      await workspace.clear();
      expect(await thingsOf(session)).toEqual([]);
      expect(existsSync(session.dir)).toBe(true);
    });
  });
});

it('reports why nothing is offered if there is no engine', async () => {
  const kit = await openBoxKit({ engine: '/nowhere/docker.sock', image: 'any' });
  expect(kit.said).toEqual([
    { container: 'none', containerReason: expect.stringMatching(/^there is no container engine at/) },
  ]);
  const stop = new AbortController();
  const opened = kit.boxes.open(kit.session(), stop.signal).then((workspace) => workspace.look('.'));
  await sleep(10);
  stop.abort();
  expect(await refusalOf(opened)).toBe('cancelled');
  await kit.close();
});
