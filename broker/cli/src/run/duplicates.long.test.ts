/** A command that is typed again while its first job is unfinished. chunks-crashes.long.test.ts has the chunked encode. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { requires } from '@reelhost/fixtures/harness';
import { expect } from 'vitest';
import { test } from '../../tests/owner.js';

test.runIf(requires('system-ffmpeg'))('a retyped run names the earlier job, and encodes too', async ({ owner }) => {
  const encode = ['-f', 'u8', '-i', 'in.raw', '-f', 'u8', 'out.raw'];
  const queue = async (...words: string[]): Promise<{ id: string; err: string }> => {
    const { code, out, err } = await owner.run('run', '--detach', ...words);
    expect(code, err).toBe(0);
    return { id: out.trim(), err };
  };
  owner.write('in.raw', 'old sound');
  await owner.up('[guest]\npriority = "low"\n[[executor]]\nname = "ffmpeg"');
  await owner.ok('pause');
  const first = await queue('--', ...encode);
  // It has the same title.
  const other = await queue('--', '-vn', ...encode);
  for (const { err } of [first, other]) expect(err).not.toContain('already');
  await owner.ok('cancel', other.id);

  owner.write('in.raw', 'new sound');
  const second = await queue('--after', first.id, '--', '-y', ...encode);
  const third = await queue('--', '-y', ...encode);
  await owner.ok('cancel', third.id);
  expect(second.err).toContain(`warning: job ${first.id.slice(0, 8)} is already doing this work`);
  expect(second.err).toContain(`reelhost cancel ${first.id}`);
  expect(third.err.match(/is already doing this work/g)).toHaveLength(1);
  expect(new Set([first.id, second.id, third.id]).size).toBe(3);

  await owner.ok('resume');
  await owner.ok('wait', first.id, second.id);
  expect(readFileSync(join(owner.dir, 'out.raw'), 'utf8')).toBe('new sound');
  expect((await queue('--', '-y', ...encode)).err).not.toContain('already');
});
