/** The reason of a failed program, from the result of its job. */
import { expect, test } from 'vitest';
import { programFailure } from './job-contents.js';

const LOG = "ffmpeg version 5\nInvalid size '0:banana'\nConversion failed!\n";

test.each([
  ['success', { exitCode: 0, stderrTail: LOG }, null],
  ['no program', { bytes: 12 }, null],
  ['an exit code that is not the own one', { files: [{ exitCode: 1 }] }, null],
  ['a text that looks like one', { exitCode: 0, stderrTail: '"exitCode":1' }, null],
  ['an error', { exitCode: 1, stderrTail: LOG }, "Invalid size '0:banana'"],
  ['a program that was killed', { exitCode: -9, stderr: '' }, 'its program ended with exit code -9'],
  ['an error without log', { exitCode: 2 }, 'its program ended with exit code 2'],
  ['a log that is no text', { exitCode: 2, stderrTail: { a: 1 } }, 'its program ended with exit code 2'],
  ['a list', [{ exitCode: 1 }], null],
  ['an exit code that is no number', { exitCode: '1', files: [{ exitCode: 1 }] }, null],
  ['a long result', { stdout: 'ü😀'.repeat(300_000), exitCode: 1, stderr: LOG }, "Invalid size '0:banana'"],
  ['a long result with exit codes as data', { files: Array(30_000).fill({ exitCode: 1 }), exitCode: 0 }, null],
])('finds out from a result whether its program has failed: %s', (_what, result, reason) => {
  expect(programFailure(JSON.stringify(result))).toBe(reason);
  // An executor without an SDK chooses its own whitespace, and the broker keeps the text.
  expect(programFailure(JSON.stringify(result, null, '\t'))).toBe(reason);
});

test('whitespace may stand on both sides of the colon', () => {
  expect(programFailure('{ "exitCode" :\r\n2 , "stderr" : "disk full" }')).toBe('disk full');
});
