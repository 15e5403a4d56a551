/** `up` replaces an executor's process that a job has spoiled, with real processes. */
import { requires } from '@reelhost/fixtures/harness';
import { describe, expect } from 'vitest';
import { eventually, type Owner, python, test } from '../../../tests/owner.js';

const ONCE = { retries: 0 };

function start(owner: Owner, keys = '') {
  return owner.up(`[resources]\ngpu = 1\n${python('unruly', keys).replace('stt.py', 'unruly.py')}`);
}

async function infer(owner: Owner, args = {}) {
  return owner.ended(await owner.enqueue('infer', args, ONCE));
}

describe.runIf(requires('python'))('a spoiled process', () => {
  test('finishes its running job and is replaced, once until a job succeeds', async ({ owner }) => {
    await start(owner);
    const { result: first } = await infer(owner);
    for (const args of [{ refuse: true }, { program: 'false' }])
      for (let job = 0; job < 3; job += 1) expect((await infer(owner, args)).state).toBe('discarded');
    expect((await infer(owner)).result).toBe(first);
    expect((await owner.status()).warnings).toEqual([]);

    const running = await owner.enqueue('pid', { until: 'go' }, ONCE);
    const queue = [];
    for (let job = 0; job < 8; job += 1) queue.push(await owner.enqueue('infer', job ? {} : { spoil: true }, ONCE));
    await eventually(async () => expect(JSON.stringify((await owner.status()).warnings)).toContain('part_draining'));
    expect(await owner.ok('status')).toContain('unruly is being replaced, because three jobs in a row');
    owner.write('go');
    expect((await owner.ended(running)).result).toBe(first);
    const ends = await Promise.all(queue.map((id) => owner.ended(id)));
    const second = (await owner.pids())['executor unruly'];
    expect(second).not.toBe(first);
    expect(ends.map(({ result, error }) => result ?? error.type)).toEqual([
      ...Array(3).fill('RuntimeError'),
      ...Array(5).fill(second),
    ]);
    expect(await owner.ok('status')).toMatch(/unruly was replaced at .*a job has succeeded since/s);
    expect(await owner.ok('logs')).toContain(`unhandled exception, the last one ${queue[2].slice(0, 8)}; replacing it`);

    const pids = [];
    for (let job = 0; job < 8; job += 1) pids.push((await infer(owner, { spoil: true })).executor.pid);
    const third = (await owner.pids())['executor unruly'];
    expect(third).not.toBe(second);
    expect(pids).toEqual([...Array(3).fill(second), ...Array(5).fill(third)]);
    expect(await owner.status()).toMatchObject({ state: 'healthy', warnings: [{ code: 'executor_failing' }] });
  });

  test('of a resident executor is replaced too', async ({ owner }) => {
    await start(owner, 'resident = true\nuses = ["gpu"]');
    const { result: first } = await infer(owner);
    for (let job = 0; job < 3; job += 1) await infer(owner, { spoil: true });
    const next = await infer(owner);
    expect(next.state).toBe('completed');
    expect(next.result).not.toBe(first);
  });
});
