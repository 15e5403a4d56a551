import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { requires } from '@reelhost/fixtures/harness';
import { expect, it } from 'vitest';
import { readProcStat } from './proc-file.js';

it.runIf(requires('linux', 'program:ps'))('reads what ps reads, whatever the name of the process', async () => {
  const child = spawn('sh', ['-c', 'printf "a) Z 1 (b" >/proc/self/comm; kill -STOP $$'], { detached: true });
  const ended = once(child, 'exit');
  const pid = Number(child.pid);
  const ps = (columns) => execFileSync('ps', ['-o', columns, '-p', String(pid)], { encoding: 'utf8' }).trim();
  try {
    await expect.poll(() => ps('state=')).toBe('T');
    const [parent, group, threads] = ps('ppid=,pgid=,nlwp=').split(/\s+/).map(Number);
    const expected = { name: 'a) Z 1 (b', state: 'T', parent, group, threads };
    expect([readProcStat(pid), readProcStat(`${pid}/task/${pid}`)]).toMatchObject([expected, expected]);
  } finally {
    child.kill('SIGKILL');
    await ended;
  }
  expect(readProcStat(pid)).toBeUndefined();
});
