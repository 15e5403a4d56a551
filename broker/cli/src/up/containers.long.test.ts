/** A container ends with its job or its executor, on a real engine. container-faults.long.test.ts has the slower cases. */
import { once } from 'node:events';
import { connect, createServer } from 'node:net';
import { basename, dirname, join } from 'node:path';
import { ENGINE, requires } from '@reelhost/fixtures/harness';
import { describe, expect } from 'vitest';
import { type ContainerOwner, ENDLESS, GPU, test } from '../../tests/container-owner.js';
import { eventually } from '../../tests/owner.js';

/** Whether an HTTP request has its whole body. Docker often writes the head and the body separately. */
function isWhole(request: Buffer): boolean {
  const [head, body] = request.toString('latin1').split('\r\n\r\n');
  return body?.length === Number(/^content-length: (\d+)/im.exec(head)?.[1]);
}

/**
 * A proxy to the engine that never answers the first request to create a container. If `isLate`, the engine gets that
 * request only after the host has looked for the container once.
 */
async function stallCreation(owner: ContainerOwner, isLate: boolean) {
  const path = join(owner.dir, 'engine');
  let create: (() => Promise<unknown>) | undefined;
  let created: Promise<unknown> | undefined;
  let hasChecked = false;
  function createOnce(): Promise<unknown> {
    created ??= create();
    return created;
  }
  const server = createServer(async (near) => {
    near.on('error', () => undefined);
    if (hasChecked) await createOnce();
    const far = connect(ENGINE.replace('unix://', '')).on('error', () => undefined);
    const held: Buffer[] = [];
    far.pipe(near);
    near.on('close', () => (held.length === 0 ? far.destroy() : undefined));
    near.on('data', (chunk) => {
      hasChecked ||= create !== undefined && chunk.includes('/containers/json');
      if (held.length === 0 && (create !== undefined || !chunk.includes('/containers/create'))) return far.write(chunk);
      held.push(chunk);
      far.unpipe(near);
      const request = Buffer.concat(held);
      if (!isWhole(request)) return;
      create ??= async () => {
        far.write(request);
        await once(far.resume(), 'data');
        far.destroy();
      };
    });
  }).listen(path);
  await once(server, 'listening');
  async function stalled(): Promise<void> {
    await eventually(() => expect(create).toBeDefined());
    if (!isLate) await createOnce();
  }
  return { flags: ['--env', `DOCKER_HOST=unix://${path}`], stalled, close: () => void server.close() };
}

/** Returns the configuration of an executor whose container has only the socket's folder, at `/run/tay`. */
function onMainSocket(owner: ContainerOwner, ...flags: string[]): string {
  const mount = ['-v', `${dirname(owner.places.socket)}:/run/tay`];
  return owner.executor(0, '', ...mount, ...flags).replace('"-e","TAY_SOCKET_PATH",', '');
}

describe.runIf(requires('container-engine', 'program:docker', 'python')).concurrent('a container', () => {
  test('ends before its cancelled job frees the GPU, and gets only one SIGTERM', async ({ owner }) => {
    await owner.up(GPU);
    const id = await owner.ok('submit', '--uses', 'gpu', '--', ...owner.command('job', 3));
    await owner.sees('started');
    const next = await owner.submitNext('--uses', 'gpu');
    await owner.ok('cancel', id);
    expect(await owner.ended(next)).toMatchObject({ state: 'completed', attempt: 1 });
    expect(owner.events('TERM')).toHaveLength(1);
    const shown = await owner.ok('jobs', id, '--log');
    expect(shown).toContain('docker run --rm');
    expect(shown).not.toContain('started-by');
  });

  test('without --stop-timeout has 30 s to save when the host stops', async ({ owner }) => {
    await owner.up('');
    await owner.ok('submit', '--', ...owner.command('job', 0).filter((word) => !word.startsWith('--stop-timeout')));
    await owner.sees('started');
    const exited = owner.spawn('docker', 'wait', ...(await owner.containers())).ended;
    const stoppedAt = performance.now();
    await owner.ok('stop', '--now');
    expect((await exited).out.trim()).toBe('137');
    expect(performance.now() - stoppedAt).toBeGreaterThan(30_000);
  });

  test('is asked to stop after a crash of the command executor', async ({ owner }) => {
    await owner.up('');
    await owner.ok('submit', '--', ...owner.command('job', ENDLESS));
    await owner.sees('started');
    await owner.killExecutor();
    await owner.sees('TERM');
    owner.write('job.go');
    await owner.sees('finished');
    expect(owner.events('TERM')).toHaveLength(1);
  });

  test.for(['before', 'after'])(
    "frees its name if it is created %s its job's cancel, and never started",
    async (when, { owner, onTestFinished }) => {
      await owner.up(GPU);
      const engine = await stallCreation(owner, when === 'after');
      onTestFinished(engine.close);
      const command = owner.command('job', 0, `--name=${basename(owner.dir)}`);
      const submit = (): Promise<string> => owner.ok('submit', '--uses', 'gpu', ...engine.flags, '--', ...command);
      const id = await submit();
      await engine.stalled();
      await owner.ok('cancel', id);
      owner.write('job.go');
      expect(await owner.ended(await submit())).toMatchObject({ state: 'completed' });
    },
  );

  test('ends before a pause has unloaded its resident executor, which then loads again', async ({ owner }) => {
    await owner.up(owner.executor(2, 'resident = true'));
    await owner.sees('started');
    await owner.ok('pause', '--wait');
    expect(await owner.containers()).toEqual([]);
    expect(owner.events('TERM')).toHaveLength(1);
    owner.write('model.go');
    await owner.ok('resume');
    await owner.sees('started', 2);
  });

  test("with the socket's folder at /run/tay holds its executor's GPU", async ({ owner }) => {
    owner.write('model.go');
    await owner.up(onMainSocket(owner));
    await owner.enqueue('model', {});
    await owner.sees('blocked');
    const next = await owner.ok('submit', '--uses', 'gpu', '--', 'true');
    await owner.ok('submit', '--wait', '--', 'true');
    expect(await owner.inspect(next)).toMatchObject({ state: 'available' });
  });

  test.for([
    ['uses = ["gpu"]', 'model'],
    ['uses = ["gpu"]\nresident = true', 'mine'],
    ['uses = []', 'mine'],
  ])('keeps the socket of its --env-file, and gets a name only for its jobs: %j', async ([keys, name], { owner }) => {
    owner.write('variables', 'TAY_SOCKET_PATH=/run/tay/tay.sock\nREELHOST_EXECUTOR_NAME=mine\n');
    await owner.up(onMainSocket(owner, `--env-file=${join(owner.dir, 'variables')}`).replace('uses = ["gpu"]', keys));
    await owner.sees('started');
    const { out } = await owner.spawn('docker', 'inspect', ...(await owner.containers())).ended;
    const env = Object.fromEntries(JSON.parse(out)[0].Config.Env.map((line) => line.split('=')));
    expect(env).toMatchObject({ TAY_SOCKET_PATH: '/run/tay/tay.sock', REELHOST_EXECUTOR_NAME: name });
  });
});
