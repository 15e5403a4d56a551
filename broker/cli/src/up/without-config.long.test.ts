import { mkdirSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'vitest';
import { test } from '../../tests/owner.js';

test('up refuses a missing configuration without a queue, and one that the owner expects', async ({ owner }) => {
  const refusal = { code: 78, err: expect.stringContaining('no such file') };
  expect(await owner.run('up')).toMatchObject(refusal);
  owner.write('home/state/broker.sqlite');
  expect(await owner.run('up', '--config', 'typo.toml')).toMatchObject(refusal);
  expect(await owner.run('up', '--check')).toMatchObject(refusal);
  owner.write('home/config/other');
  symlinkSync('unmounted/config.toml', join(owner.dir, 'home/config/config.toml'));
  expect(await owner.run('up')).toMatchObject(refusal);
});

test('up resumes the queue of a host without a configuration, as jobs and wait advise', async ({ owner }) => {
  mkdirSync(owner.places.stateDir, { recursive: true, mode: 0o700 });
  await owner.ok('pause');
  const id = await owner.ok('submit', '--', 'echo', 'resumed');
  await owner.ok('stop', '--wait');
  await owner.ok('resume');
  expect(await owner.ok('jobs')).toMatch(/: reelhost up$/);
  expect((await owner.run('wait', id)).err).toContain('start it: reelhost up');
  await owner.up();
  expect(await owner.ended(id)).toMatchObject({ result: { stdout: 'resumed\n' } });
  expect(await owner.ok('reload')).toBe('nothing has changed');
}, 180_000);
