/** Both ways of reading processes run here against real ones: /proc, and ps(1) as on macOS. */
import { execFileSync, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { totalmem } from 'node:os';
import { requires, Scope } from '@reelhost/fixtures/harness';
import { afterEach, describe, expect, it, vi } from 'vitest';
import { flushFolder, flushFolderSync } from './flush.js';
import { hostMemoryBytes, processMemoryBytes } from './memory.js';
import { hasProcessEnded, processMark, processTable } from './processes.js';

const MIB = 1 << 20;
const scope = new Scope();
afterEach(() => {
  vi.restoreAllMocks();
  vi.unstubAllEnvs();
  return scope.close();
});

describe.runIf(requires('linux', 'program:ps')).each(['linux', 'darwin'] as const)('as on %s', (platform) => {
  it('a process keeps its fingerprint in another time zone and language, and its memory is counted', async () => {
    const script = `globalThis.kept = Buffer.alloc(${128 * MIB}, 1); console.log(); process.stdin.resume()`;
    const child = spawn(process.execPath, ['-e', script], { detached: true });
    scope.defer('child', () => void child.kill());
    await once(child.stdout, 'data');
    const pid = Number(child.pid);
    vi.spyOn(process, 'platform', 'get').mockReturnValue(platform);
    const mark = processMark(pid);
    expect(mark).toMatch(platform === 'linux' ? /^\d+$/ : /^[A-Z][a-z]{2}_[A-Z][a-z]{2}(_\d+){5}$/);
    vi.stubEnv('TZ', 'JST-9');
    vi.stubEnv('LC_ALL', 'de_DE.UTF-8');
    expect(processTable().get(pid)).toMatchObject({ parent: process.pid, group: pid, start: mark, isAlive: true });
    expect([mark, null, 'earlier'].map((each) => hasProcessEnded(pid, each))).toEqual([false, false, true]);
    expect(processMemoryBytes([pid])).toBeGreaterThan(128 * MIB);
    // The reference is `ps`, because Node's own share differs between machines.
    const resident = 1024 * Number(execFileSync('ps', ['-o', 'rss=', '-p', String(pid)], { encoding: 'utf8' }));
    expect(processMemoryBytes([pid]) / resident).toBeLessThan(1.5);
    child.kill();
    await once(child, 'exit');
    expect([hasProcessEnded(pid, mark), processMemoryBytes([pid]), processMemoryBytes([])]).toEqual([true, 0, 0]);
  });
});

it.each([
  [512 * MIB, 512 * MIB],
  [0, totalmem()],
  [undefined, totalmem()],
  [2 ** 64, totalmem()],
])('the memory of a host follows a container limit of %s', (limit, bytes) => {
  vi.spyOn(process, 'constrainedMemory').mockReturnValue(limit as number);
  expect(hostMemoryBytes()).toBe(bytes);
});

it.runIf(requires('strace'))('new folders, the content and then the name of a file reach the disk', async () => {
  const dir = await scope.tempDir('flush');
  const script = `
    import { takeStateFolder } from '@reelhost/daemon/fs/private-folder';
    import { writeWhole } from '@reelhost/daemon/fs/whole-file';
    writeWhole(takeStateFolder(process.argv[1] + '/a/b') + '/file', 'text', { flush: true });`;
  const node = [process.execPath, '--input-type=module', '-e', script, dir];
  const { stderr } = spawnSync('strace', ['-qq', '-y', '-e', 'trace=fsync,/^rename', ...node], { encoding: 'utf8' });
  const calls = [...stderr.replaceAll(dir, '.').matchAll(/^fsync\(\d+<(.*)>|^rename/gm)];
  expect(calls.map(([call, path]) => path ?? call)).toEqual([
    './a',
    '.',
    expect.stringContaining('./a/b/file.'),
    'rename',
    './a/b',
  ]);
});

it.runIf(requires('linux'))('a file system that cannot flush folders is no error; a missing folder is', async () => {
  await expect(flushFolder('/proc/self')).resolves.toBeUndefined();
  expect(() => flushFolderSync('/proc/self')).not.toThrow();
  await expect(flushFolder('/proc/self/none')).rejects.toMatchObject({ code: 'ENOENT' });
});
