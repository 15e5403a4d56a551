/** Processes that run, have ended, or have ended without being collected. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { expect, test } from 'vitest';
import { processesWithVariable } from './environments.js';
import { isProcessAlive, processMark } from './processes.js';

test('this process runs, and its fingerprint stays the same; a process that is gone has none', async () => {
  expect(isProcessAlive(process.pid)).toBe(true);
  expect(processMark(process.pid)).toMatch(/^\w+$/);
  expect(processMark(process.pid)).toBe(processMark(process.pid));
  const child = spawn('true');
  await once(child, 'exit');
  expect([isProcessAlive(Number(child.pid)), processMark(Number(child.pid))]).toEqual([false, null]);
});

test('a zombie process does not count as running', async () => {
  // The shell becomes `sleep`, which collects nobody.
  const parent = spawn('sh', ['-c', 'true & echo $!; exec sleep 30'], { stdio: ['ignore', 'pipe', 'inherit'] });
  const [line] = (await once(parent.stdout, 'data')) as [Buffer];
  const pid = Number(line.toString());
  await expect.poll(() => isProcessAlive(pid)).toBe(false);
  expect(processMark(pid)).toBeNull();
  parent.kill('SIGKILL');
  await once(parent, 'exit');
});

test.runIf(process.platform === 'linux')(
  'a variable is found whole in a large environment',
  async ({ onTestFinished }) => {
    const value = '0123456789'.repeat(5_000);
    const child = spawn('sleep', ['60'], { env: { ...process.env, LARGE: value } });
    onTestFinished(async () => {
      child.kill('SIGKILL');
      await once(child, 'exit');
    });
    const pid = Number(child.pid);
    await expect.poll(() => processesWithVariable('LARGE', '012', [pid])).toEqual([{ pid, value }]);
  },
);
