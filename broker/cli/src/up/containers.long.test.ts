/** A container ends with its job or its executor, on a real engine. container-faults.long.test.ts has the slower cases. */
import { requires } from '@reelhost/fixtures/harness';
import { describe, expect } from 'vitest';
import { GPU, test } from '../../tests/container-owner.js';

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

  test('without --stop-timeout has 15 s to save when the host stops', async ({ owner }) => {
    await owner.up('');
    await owner.ok('submit', '--', ...owner.command('job', 0).filter((word) => !word.startsWith('--stop-timeout')));
    await owner.sees('started');
    const exited = owner.spawn('docker', 'wait', ...(await owner.containers())).ended;
    const stoppedAt = performance.now();
    await owner.ok('stop', '--now');
    expect((await exited).out.trim()).toBe('137');
    expect(performance.now() - stoppedAt).toBeGreaterThan(15_000);
  });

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
});
