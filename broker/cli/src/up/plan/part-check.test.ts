/** The checked programs are shell scripts, which report how many of them run at once. */
import { mkdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it, onTestFinished, vi } from 'vitest';
import { dir } from '../../../tests/host.js';
import { checkParts } from './part-check.js';

const part = (name, script) => ({
  name,
  file: '/bin/sh',
  args: ['-c', script, name],
  env: { PATH: process.env.PATH },
  workingDir: dir,
  isOurs: true,
});

it('checks 24 components four at a time, and lists the faults in their order', async () => {
  mkdirSync(join(dir, 'running'));
  const script = `: >running/$0; sleep 0.05; set -- running/*; echo $# >>counts; rm running/$0
    case $0 in t3|t22) echo "error: bad $0" >&2; exit 2;; esac`;
  const parts = Array.from({ length: 24 }, (_, at) => part(`t${at}`, script));
  expect(await checkParts(parts)).toEqual(['t3: bad t3', 't22: bad t22']);
  const counts = readFileSync(join(dir, 'counts'), 'utf8').trim().split('\n').map(Number);
  expect(counts).toHaveLength(24);
  expect(Math.max(...counts)).toBeLessThanOrEqual(4);
});

it('runs no further check after the deadline, but still finds a missing program', async () => {
  vi.useFakeTimers({ toFake: ['performance'] });
  onTestFinished(() => vi.useRealTimers());
  const parts = Array.from({ length: 6 }, (_, at) => part(`t${at}`, 'true'));
  const warnings = [];
  const faults = checkParts([...parts, { ...part('gone', ''), file: '/gone' }], (text) => warnings.push(text), 30_000);
  vi.advanceTimersByTime(30_001);
  expect(await faults).toEqual([expect.stringMatching(/^gone: /)]);
  expect(warnings).toEqual([expect.stringMatching(/^t4: not checked/), expect.stringMatching(/^t5: not checked/)]);
});

it('warns of a component that does not answer in time, and finds no fault in it', async () => {
  // execa takes its timer from node:timers/promises, which fake timers do not replace.
  vi.resetModules();
  vi.doMock('../../short-program.js', async (original) => {
    const { runShort } = await original();
    return { runShort: (file, args, options) => runShort(file, args, { ...options, timeout: 10 }) };
  });
  onTestFinished(() => vi.doUnmock('../../short-program.js'));
  const hurried = await import('./part-check.js');
  const warnings = [];
  expect(await hurried.checkParts([part('slow', 'exec sleep 60')], (...told) => warnings.push(told))).toEqual([]);
  expect(warnings).toEqual([[expect.stringMatching(/^slow: not checked, because it gave no answer/), 'slow']]);
});
