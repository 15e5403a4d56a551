import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { FaultyDisk, requires, Scope } from '@reelhost/fixtures/harness';
import { afterAll, expect, test } from 'vitest';
import { type ArgvOrder, judgeArgv } from './argv-judge.js';

const LIMIT_MS = 1_500;

const scope = new Scope();
afterAll(() => scope.close());

test.runIf(requires('faulty-disk'))('the validator waits beyond its limit for a disk behind FUSE', async () => {
  const disk = await FaultyDisk.mount(scope);
  writeFileSync(join(disk.backing, 'in.mp4'), '\0\0\0\x20ftypisom');
  const request: ArgvOrder = { tool: 'ffmpeg', argv: ['-i', 'in.mp4', 'out.mp4'], session: disk.dir, version: '7.1' };
  // This starts the thread, which may take longer than the short limit.
  await judgeArgv(request);

  disk.freeze();
  const verdict = judgeArgv(request, undefined, LIMIT_MS);
  const early = await Promise.race([verdict, sleep(2 * LIMIT_MS, 'waiting')]);
  disk.thaw();

  expect(early).toBe('waiting');
  expect(await verdict).toMatchObject({ verdict: 'allow' });
});
