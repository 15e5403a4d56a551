import { expect, it } from 'vitest';
import { complaintsIn } from './damage.js';

const STRICT = { undecodablePackets: 0, corruptPackets: false };

it.each([
  '[hls @ 0x1] [error] Cannot use rename on non file protocol, this may lead to races and temporary partial files',
  "[hls @ 0x1] [info] Opening 'take 2: partial file0.ts' for writing",
  "[dash @ 0x1] [info] Opening 'CRC error/init.m4s' for writing",
])('does not blame the input for %s', (line) => {
  expect(complaintsIn(line, STRICT)).toMatchObject({ truncation: undefined, damage: undefined });
});

it('finds a truncated MP4', () => {
  const text = 'stream 0, offset 0x2441: partial file';
  expect(complaintsIn(`[mov,mp4,m4a,3gp,3g2,mj2 @ 0x1] [error] ${text}`, STRICT).truncation).toBe(text);
});
