import { expect } from 'vitest';
import { eventually, test } from '../../tests/owner.js';

const FFMPEG = '[[executor]]\nname = "ffmpeg"\n';

test("concurrency sets the ffmpeg executor's slots, as its flag does", async ({ owner }) => {
  await owner.up(`${FFMPEG}concurrency = 2`);
  await eventually(async () => expect((await owner.status()).broker.executors).toMatchObject([{ maxConcurrency: 2 }]));
  owner.configure(`${FFMPEG}args = ["--concurrency", "2"]`);
  expect(await owner.ok('reload')).toBe('nothing has changed');
});
