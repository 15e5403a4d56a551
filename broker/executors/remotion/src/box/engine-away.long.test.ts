import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { generation } from '@reelhost/containers/labels';
import { beforeAll, expect, it, onTestFinished } from 'vitest';
import { type BoxKit, describeWithEngine, ENGINE, openBoxKit, refusalOf, sh, testDocker } from './box.test-kit.js';
import { type EngineGate, openGate } from './engine-gate.test-kit.js';

describeWithEngine('an engine that goes away and comes back', () => {
  let gate: EngineGate;
  let kit: BoxKit;
  beforeAll(async () => {
    const folder = mkdtempSync(join(tmpdir(), 'reelhost-gate-'));
    gate = await openGate(join(folder, 'engine.sock'), ENGINE.replace('unix://', ''));
    kit = await openBoxKit({ engine: gate.path });
    return async () => {
      await kit.close();
      await gate.close();
      rmSync(folder, { recursive: true });
    };
  });

  it('fails no running command, and marks its output as incomplete', async () => {
    const workspace = await kit.open();
    let isAway: Promise<void> | undefined;
    const ran = await sh(workspace, 'echo first; sleep 2; echo lost; sleep 3; echo last; exit 5', {
      onStdout: () => {
        isAway ??= gate
          .goAway()
          .then(() => sleep(2_500))
          .then(() => gate.comeBack());
      },
    });
    await isAway;
    expect(ran).toMatchObject({ exitCode: 5, isOutputComplete: false });
    expect((await workspace.look('package.json')).exists).toBe(true);
  });

  it('keeps ops waiting until it has passed the probe again', async () => {
    const workspace = await kit.open();
    const startedSoFar = await watchStarts();
    await gate.goAway();
    const looked = workspace.look('package.json');
    const ran = sh(workspace, 'exit 6');
    await sleep(1_000);
    await gate.comeBack();
    expect(await looked).toMatchObject({ exists: true });
    expect(await ran).toMatchObject({ exitCode: 6 });
    await expect.poll(startedSoFar).toContain('command');
    const started = startedSoFar();
    expect(started.lastIndexOf('probe')).toBeLessThan(started.indexOf('command'));
    expect(started).toContain('probe');
    // It was away for a moment only, so nobody was told.
    expect(kit.said).toHaveLength(1);
  });

  it('keeps no cancelled op waiting', async () => {
    const workspace = await kit.open();
    gate.hang();
    const stop = new AbortController();
    const looked = refusalOf(
      kit.boxes.open({ id: 'x', dir: `${kit.folder}/x` }, stop.signal).then((it) => it.look('a')),
    );
    const ran = refusalOf(sh(workspace, 'true', { signal: stop.signal }));
    await sleep(200);
    stop.abort();
    expect(await looked).toBe('cancelled');
    expect(await ran).toBe('cancelled');
    await gate.comeBack();
  });
});

/** The kinds of the containers that this process starts from now on, in their order. Other test files share the engine. */
async function watchStarts(): Promise<() => string[]> {
  const filters = { type: ['container' as const], event: ['start'], label: [`reelhost.generation=${generation()}`] };
  const events = await testDocker().getEvents({ filters });
  onTestFinished(() => void events.destroy());
  let text = '';
  events.on('data', (chunk) => {
    text += chunk.toString();
  });
  return () => [...text.matchAll(/"reelhost.kind":"(\w+)"/g)].map(([, kind]) => kind as string);
}
