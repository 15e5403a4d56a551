import { once } from 'node:events';
import { createExecutor, type TaskHandler } from '@reelhost/sdk';
import { expect } from 'vitest';
import { eventually, test } from '../../tests/owner.js';

test('wait shows the progress that a running job has reported before', async ({ owner }) => {
  await owner.up('');
  const quiet: TaskHandler = async (_args, { progress, signal }) => {
    progress({ stage: 'render', detail: 'frame 37' });
    await once(signal, 'abort');
    return null;
  };
  const executor = createExecutor({ socketPath: owner.places.socket, tasks: { quiet }, onEvent: () => undefined });
  try {
    await executor.start();
    const id = await owner.enqueue('quiet', {});
    await eventually(async () => expect(await owner.inspect(id)).toHaveProperty('progress'));
    await owner.start('wait', id).says('frame 37');
  } finally {
    await executor.stop({ graceMs: 0 });
  }
});
