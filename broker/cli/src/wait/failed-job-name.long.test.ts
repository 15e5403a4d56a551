import { expect } from 'vitest';
import { test } from '../../tests/owner.js';

test('wait names a failed job as a notification does, on standard error alone', async ({ owner }) => {
  await owner.up('');
  owner.write('job.sh', 'until [ -e go ]; do sleep 0.1; done; reelhost submit --step text -- false');
  const id = await owner.ok('submit', '--no-outputs', '--', 'sh', 'job.sh', 'hunter2');
  await owner.ok('pause');
  const other = await owner.ok('submit', '--no-outputs', '--name', 'rome/1.jpg', '--', 'false');
  const live = owner.start('wait', other, id);
  await live.says('paused');
  owner.write('go');
  await owner.ok('resume');
  const during = await live.ended;
  await owner.ok('stop', '--wait');
  for (const { code, out, err } of [during, await owner.run('wait', other, id)]) {
    expect(code).toBe(1);
    expect(err).toContain(`sh job.sh, step text: ${id.slice(0, 8)} failed: `);
    expect(err).toContain(`rome/1.jpg: ${other.slice(0, 8)} failed: `);
    expect(err).not.toContain('hunter2');
    expect(out).not.toContain('"what"');
  }
});
