import { expect, it } from 'vitest';
import { settledLine } from './settled-line.js';

const job = { jobId: 'local-1', sessionId: 's', task: 't' };

it('makes a program that failed a warning with its exit code and the line that names the cause', () => {
  const stderrTail = 'ffmpeg version 5\nclip.mp4: Invalid data found when processing input\nConversion failed!\n';
  expect(
    settledLine({ op: 'ffmpeg', jobId: 'remote-1', opId: 'op-7' }, job, { result: { exitCode: 1, stderrTail } }),
  ).toEqual({
    level: 'warn',
    fields: {
      op: 'ffmpeg',
      jobId: 'remote-1',
      opId: 'op-7',
      sessionId: 's',
      task: 't',
      code: 'ok',
      exitCode: 1,
      reason: 'clip.mp4: Invalid data found when processing input',
    },
  });
});

it.each([
  ['an op that went well', { result: { exitCode: 0 } }, 'info', { code: 'ok', jobId: 'local-1' }],
  ['an op without a program', { result: { bytes: 1 } }, 'info', { code: 'ok' }],
  [
    'an error',
    { error: Object.assign(new Error('no room'), { code: 'disk_full' }) },
    'warn',
    { code: 'disk_full', reason: 'no room' },
  ],
  [
    'a bug',
    { error: new Error('x', { cause: new Error('why') }) },
    'warn',
    { code: 'internal_error', reason: 'x: why' },
  ],
  ['a cancel', { error: Object.assign(new Error('stop'), { code: 'cancelled' }) }, 'info', { code: 'cancelled' }],
] as const)('logs %s', (_, outcome, level, fields) => {
  expect(settledLine({ op: 'x' }, job, outcome)).toMatchObject({ level, fields });
});
