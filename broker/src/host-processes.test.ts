import childProcess from 'node:child_process';
import { once } from 'node:events';
import fs from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { requires } from '@reelhost/fixtures/harness';
import { afterEach, describe, expect, it, vi } from 'vitest';
import { hostProcesses } from './host-processes.js';
import { durableFingerprint } from './process-fingerprint.js';

afterEach(() => {
  vi.restoreAllMocks();
  syncBuiltinESMExports();
});

/** The next attempt to read a process fails, in /proc or with ps. */
function failOnce(platform: 'linux' | 'darwin'): void {
  const error = Object.assign(new Error('too many open files'), { code: 'EMFILE' });
  if (platform === 'darwin') vi.spyOn(childProcess, 'spawnSync').mockReturnValueOnce({ error } as never);
  else
    vi.spyOn(fs, 'openSync').mockImplementationOnce(() => {
      throw error;
    });
  syncBuiltinESMExports();
}

describe.runIf(requires('linux', 'program:ps')).each(['linux', 'darwin'] as const)('as on %s', (platform) => {
  function isRunningUnread(pid: number, mark: string): boolean {
    const processes = hostProcesses();
    failOnce(platform);
    return processes.isRunning({ pid, mark });
  }

  it('an executor that cannot be read runs, unless it has ended or is from an earlier boot', async () => {
    const child = childProcess.spawn('cat');
    const ended = once(child, 'exit');
    const pid = Number(child.pid);
    vi.spyOn(process, 'platform', 'get').mockReturnValue(platform);
    const mark = String(durableFingerprint(pid));
    const whileAlive = [isRunningUnread(pid, mark), isRunningUnread(pid, mark.replace(/\..*|$/, '.earlier'))];
    child.kill();
    await ended;
    expect([...whileAlive, isRunningUnread(pid, mark)]).toEqual([true, false, false]);
  });
});
