import { expect, test } from 'vitest';
import { runUnload } from './model-unload.js';

test.each([
  [['test', '$HOME; a b', '=', '$HOME; a b'], 20_000, null],
  [['false'], 20_000, 'ended with exit code 1'],
  [['no-such-program'], 20_000, 'cannot be started (ENOENT)'],
  [[''], 20_000, 'cannot be started (ERR_INVALID_ARG_VALUE)'],
  [['sleep', '60'], 50, 'did not end within 0.05 s'],
])('the unload command %j with a timeout of %i ms reports the problem: %s', async (argv, timeoutMs, problem) => {
  expect(await runUnload(argv, timeoutMs, new AbortController().signal)).toBe(problem);
});
