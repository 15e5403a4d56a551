/** An engine of its own, which ends and starts again while sessions are open. */
import { spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { beforeAll, expect, it } from 'vitest';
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

  it('loses its workspaces and says so; new sessions work', async () => {
    const workspace = await kit.open();
    const ran = refusalOf(sh(workspace, 'echo up; sleep 600', { timeoutSec: 300 }));
    await sleep(2_000);
    engine('restart');
    expect(await ran).toBe('container_unavailable');
    expect(await refusalOf(workspace.look('package.json'))).toBe('container_unavailable');
    expect(await sh(await kit.open(), 'exit 5')).toMatchObject({ exitCode: 5 });
  });

  it('keeps the offer for half a minute, then it is withdrawn until the engine is proven again', async () => {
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
