import { PassThrough } from 'node:stream';
import { MAX_EXIT_STDERR_BYTES } from '@reelhost/protocol/internal';
import { expect, it } from 'vitest';
import { readLine } from '../../client/state-dir/log-line.js';
import { type LastOutput, StderrTail, untilRead } from './stderr-tail.js';

function tailOf(printed: string, signal?: NodeJS.Signals): LastOutput | null {
  const tail = new StderrTail();
  for (const line of printed.split('\n')) tail.add(readLine(line));
  return tail.read(signal);
}

it("leaves out the lines of jobs, and a URL's signature", () => {
  expect(tailOf('{"level":50,"event":"job.log","jobId":"a","msg":"Error: of a job"}')).toBeNull();
  expect(tailOf('Error: https://store.test/a?X-Amz-Signature=c0ffee')?.text).not.toContain('c0ffee');
});

it.each([
  ['hub.NotFound: weights', 'ERROR: old\nTraceback (most recent call last):\n  File "a.py"\n', '\nSee the manual.'],
  ['TypeError: x', 'file:///a.mjs:1\n', '\n    at main\n\nNode.js v22.0.0'],
  ['panic: nil map', '', `\ngoroutine 1 [running]:${'\nmain.load()\n\ta.go:1'.repeat(50)}`],
  ['Fatal Python error: Segmentation fault', '', '\nCurrent thread:\n  File "a.py"'],
  ['loading 90%', 'starting\nloading 10%\r\u001b[1m', '\r'],
])('finds and keeps the line "%s"', (headline, before, after) => {
  expect(tailOf(before + headline + after)).toEqual({ headline, text: expect.stringContaining(headline) });
});

it('blames no earlier error for a SIGKILL', () => {
  const printed = `Error: long ago${'\nworking'.repeat(30)}`;
  expect(tailOf(printed, 'SIGKILL')).toEqual({ text: Array(18).fill('working').join('\n') });
  expect(tailOf(printed, 'SIGABRT')?.headline).toBe('Error: long ago');
});

it('gives a text that the broker accepts, whatever was printed', () => {
  const text = tailOf(`\0${'😀'.repeat(9_000)}\n`.repeat(30))?.text ?? '';
  expect(text).toMatch(/^[😀\n]+$/u);
  expect(Buffer.byteLength(text)).toBeLessThanOrEqual(MAX_EXIT_STDERR_BYTES);
});

it('does not wait for a pipe that another process keeps open', async () => {
  await expect(untilRead(new PassThrough())).resolves.toBeUndefined();
});
