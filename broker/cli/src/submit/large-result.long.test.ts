/** The `exitCode` in a result of over 1 MiB decides whether its job is done. */
import { createExecutor } from '@reelhost/sdk';
import { expect } from 'vitest';
import { test } from '../../tests/owner.js';

test('a job with a large result fails only by its top-level exitCode, not by a nested one', async ({ owner }) => {
  await owner.up('[guest]\npriority = "low"');
  const files = Array(80_000).fill({ exitCode: 1 });
  const executor = createExecutor({
    socketPath: owner.places.socket,
    tasks: { check: (args) => ({ files, ...args }), next: () => 'ran' },
  });
  await executor.start();
  try {
    const good = await owner.enqueue('check', {});
    const bad = await owner.enqueue('check', { stderr: 'no space left\n', exitCode: 3 });
    const [next, skipped] = [
      await owner.enqueue('next', {}, { after: [good] }),
      await owner.enqueue('next', {}, { after: [bad] }),
    ];
    expect((await owner.ended(next)).state).toBe('completed');
    expect((await owner.ended(skipped)).error?.type).toBe('dependency_failed');
    expect(await owner.inspect(bad)).toMatchObject({ state: 'completed', failure: 'no space left' });
  } finally {
    await executor.stop();
  }
});
