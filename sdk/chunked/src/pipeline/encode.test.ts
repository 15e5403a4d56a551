import { expect, test } from 'vitest';
import { chunkSecFor } from './encode.js';

const planned = (durationSec: number, type: string) => ({ expected: { durationSec, streams: [{ type }] } });

test.each([
  ['a command', undefined, undefined, undefined],
  ['a command that asks for them', 30, undefined, 30],
  ['ten minutes of video', undefined, planned(600, 'video'), undefined],
  ['longer video', undefined, planned(601, 'video'), 60],
  ['longer video that declines them', 'off', planned(601, 'video'), undefined],
  ['long audio', undefined, planned(601, 'audio'), undefined],
])('the length of the chunks for %s', (_what, wanted, preset, chunkSec) => {
  expect(chunkSecFor(wanted, preset)).toBe(chunkSec);
});
