import { expect, it } from 'vitest';
import { checkArgv } from './check.js';
import { memorySession } from './memory-session.test-kit.js';
import { rebuildArgv } from './model.js';
import { withThreadShares } from './thread-share.js';

/** The thread options of the argv that runs. */
function threadsOf(inputs, scalers, cpus, own = '') {
  const line = `${own}${'-i a.mp4 '.repeat(inputs)}-filter_complex ${'scale=2:2,'.repeat(scalers)}null o.mp4`;
  const files = memorySession({ 'a.mp4': '' });
  const { model } = checkArgv({ tool: 'ffmpeg', argv: line.split(' '), files, version: '7.1' });
  return (
    rebuildArgv(withThreadShares(model, { cpus, threads: 2_048 }))
      .join(' ')
      .match(/-\w*threads \d+/g) ?? []
  );
}

it('leaves an ordinary job, and a large one on few CPUs, to ffmpeg', () => {
  expect(threadsOf(4, 10, 64)).toEqual([]);
  expect(threadsOf(100, 200, 2)).toEqual([]);
});

it('shares the thread limit among many scalers, unless the argv sets their threads', () => {
  expect(threadsOf(1, 200, 32)).toEqual(['-filter_complex_threads 5']);
  expect(threadsOf(1, 200, 32, '-filter_complex_threads 9 ').at(-1)).toBe('-filter_complex_threads 9');
});

it('shares the thread limit among many decoders, except the first eight', () => {
  expect(threadsOf(128, 0, 32)).toEqual(Array(120).fill('-threads 4'));
});
