/** An engine of its own, which ends and starts again while sessions are open. */
import { spawnSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { beforeAll, expect, it, vi } from 'vitest';
import { type BoxKit, describeWithEngine, openBoxKit, refusalOf, sh, testDocker, testImage } from './box.test-kit.js';
import { type EngineGate, openGate } from './engine-gate.test-kit.js';

const SCRIPT = fileURLToPath(new URL('../../../../../.ci/engine', import.meta.url));

describeWithEngine('an engine that ends and starts again', () => {
  let folder: string;
  let gate: EngineGate;
  let kit: BoxKit;
  const engine = (what: 'start' | 'stop' | 'restart'): string => {
    const { status, stdout, stderr } = spawnSync(SCRIPT, [what, join(folder, 'e')], { encoding: 'utf8' });
    if (status !== 0) throw new Error(stderr);
    return stdout.trim();
  };

  beforeAll(async () => {
    folder = mkdtempSync(join(tmpdir(), 'rh-'));
    const address = engine('start');
    gate = await openGate(join(folder, 'gate'), address.replace('unix://', ''));
    kit = await openBoxKit({ engine: gate.path, image: await testImage(testDocker(address)) });
    return async () => {
      await kit.close();
      await gate.close();
      engine('stop');
      rmSync(folder, { recursive: true });
    };
  });

  /** Kills process 1 of the engine's namespace, and with it the engine and all containers. */
  const crash = (): void => {
    const outer = readFileSync(join(folder, 'e/pid'), 'utf8').trim();
    process.kill(Number.parseInt(readFileSync(`/proc/${outer}/task/${outer}/children`, 'utf8'), 10), 'SIGKILL');
    // The next namespace reuses these process ids.
    for (const file of ['docker.pid', 'exec/containerd/containerd.pid']) rmSync(join(folder, 'e', file));
  };

  it.each([
    ['a restart', () => undefined],
    ['a crash', crash],
  ])('keeps its workspaces through %s, and the interrupted command may be retried', async (_name, prepare) => {
    const [idle, busy] = [await kit.open(), await kit.open()];
    const [onStarted, onStdout] = [vi.fn(), vi.fn()];
    const script = 'trap "" TERM; echo kept >> file; echo; sleep 600';
    const ended = sh(busy, script, { timeoutSec: 300, onStarted, onStdout }).catch((error) => error);
    for (const hook of [onStarted, onStdout]) await expect.poll(() => hook, { timeout: 60_000 }).toHaveBeenCalled();
    prepare();
    engine('restart');
    expect(await ended).toMatchObject({ code: 'container_unavailable', retryable: true });
    expect(await sh(busy, 'cat file && touch new')).toMatchObject({ exitCode: 0, stdout: 'kept\n' });
    expect(await idle.look('package.json')).toMatchObject({ exists: true });
    expect(await sh(await kit.open(), 'exit 5')).toMatchObject({ exitCode: 5 });
  });

  it('does not replace a workspace whose volume has gone meanwhile', async () => {
    const session = kit.session();
    const workspace = await kit.open(session);
    const volume = readFileSync(join(session.dir, 'workspace'), 'utf8');
    rmSync(join(folder, 'e/data/volumes', volume), { recursive: true });
    engine('restart');
    expect(await refusalOf(workspace.list('.', 1))).toBe('container_unavailable');
    expect(await refusalOf(sh(workspace, 'ls'))).toBe('container_unavailable');
  });

  it('stays offered for half a minute, and is then withdrawn until it passes the probe again', async () => {
    const before = kit.said.length;
    await gate.goAway();
    await sleep(20_000);
    expect(kit.said).toHaveLength(before);
    while (kit.said.at(-1)?.container !== 'none') await sleep(200);
    await gate.comeBack();
    while (kit.said.at(-1)?.container === 'none') await sleep(200);
    expect(await sh(await kit.open(), 'exit 6')).toMatchObject({ exitCode: 6 });
  });

  it('fails no command in thirty seconds without an answer', async () => {
    const workspace = await kit.open();
    const ran = sh(workspace, 'sleep 5; exit 7');
    await sleep(2_000);
    gate.hang();
    await sleep(30_000);
    await gate.comeBack();
    expect(await ran).toMatchObject({ exitCode: 7 });
    expect(await workspace.look('package.json')).toMatchObject({ exists: true });
  });

  it('does not keep the end of a session waiting, and removes its workspace later', async () => {
    const session = kit.session();
    const workspace = await kit.open(session);
    gate.hang();
    await workspace.clear();
    rmSync(session.dir, { recursive: true });
    await gate.comeBack();
    const docker = testDocker(`unix://${join(folder, 'e')}/docker.sock`);
    const filters = { label: [`reelhost.folder=${session.dir}`] };
    while ((await docker.listContainers({ all: true, filters })).length > 0) await sleep(200);
    while (((await docker.listVolumes({ filters })).Volumes ?? []).length > 0) await sleep(200);
  });
});
