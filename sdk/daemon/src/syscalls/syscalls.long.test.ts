/** When koffi is loaded, and what its calls do to the process that makes them. */
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdirSync, writeFileSync } from 'node:fs';
import { open } from 'node:fs/promises';
import { repositoryRoot, requires, Scope, until } from '@reelhost/fixtures/harness';
import { afterEach, expect, test, vi } from 'vitest';
import { trySharedLock } from './range-lock.js';

vi.setConfig({ testTimeout: 60_000 });
const scope = new Scope();
afterEach(() => scope.close());

const DIST = `${repositoryRoot()}/sdk/daemon/dist`;
const IMPORTS = `import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { lacksAttributes } from '${DIST}/fs/acl.js';
import { peerLookupProblem } from '${DIST}/syscalls/peer-user.js';
import { queryLeases } from '${DIST}/syscalls/read-leases.js';`;

/** Returns the lines that a program prints. The timeout ends one whose event loop is blocked. */
function printedBy(program: string, ...prefix: string[]): string[] {
  const [file, ...args] = [...prefix, process.execPath, '--input-type=module', '-e', IMPORTS + program];
  return execFileSync(file, args, { encoding: 'utf8', timeout: 50_000, killSignal: 'SIGKILL' }).trim().split('\n');
}

test.runIf(requires('linux'))('only a call loads koffi', () => {
  const program = `const show = () => console.log(readFileSync('/proc/self/maps', 'utf8').includes('koffi.node'));
    await queryLeases([]);
    show();
    peerLookupProblem();
    show();`;
  expect(printedBy(program)).toEqual(['false', 'true']);
});

test.runIf(requires('root', 'mount')).each(['koffi', '@koromix'])('a call works again once %s is back', (name) => {
  const folder = `${repositoryRoot()}/node_modules/${name}`;
  const program = `console.log(peerLookupProblem(), await queryLeases([process.execPath]));
    execFileSync('umount', ['${folder}']);
    console.log(peerLookupProblem(), await queryLeases([process.execPath]));`;
  const hidden = ['unshare', '--mount', 'sh', '-ec', 'mount -t tmpfs none "$0"; exec "$@"', folder];
  expect(printedBy(program, ...hidden)).toEqual([
    expect.stringMatching(/^koffi cannot be loaded \(Cannot find .* \[ 'unknown' \]$/),
    "undefined [ 'free' ]",
  ]);
});

test.runIf(requires('root', 'fuse-disks'))('calls on a disk that hangs leave the event loop running', async () => {
  const dir = await scope.tempDir('hung');
  for (const name of ['behind', 'drive']) mkdirSync(`${dir}/${name}`);
  writeFileSync(`${dir}/behind/a`, '');
  const disk = spawn('bindfs', ['-f', `${dir}/behind`, `${dir}/drive`], { stdio: 'ignore' });
  const ended = once(disk, 'exit');
  scope.defer('disk', async () => {
    for (const signal of ['SIGCONT', 'SIGTERM']) disk.kill(signal);
    await ended;
  });
  await until(() => existsSync(`${dir}/drive/a`), { timeoutMs: 30_000 });
  disk.kill('SIGSTOP');
  const program = `const calls = [lacksAttributes('${dir}/drive/a'), queryLeases(['${dir}/drive/a'])];
    console.log(await Promise.race([...calls, new Promise((resolve) => setTimeout(resolve, 300, 'waiting'))]));
    process.kill(${disk.pid}, 'SIGCONT');
    console.log(await calls[0]);`;
  expect(printedBy(program)).toEqual(['waiting', 'true']);
});

test.runIf(requires('linux', 'python'))(
  "a shared lock and another process's exclusive one exclude each other",
  async () => {
    const path = `${await scope.tempDir('lock')}/a`;
    const lock =
      'import fcntl, sys; file = open(sys.argv[1], "w"); fcntl.lockf(file, fcntl.LOCK_EX | fcntl.LOCK_NB, 1, 109)';
    const holder = spawn('python3', ['-c', `${lock}; print(flush=True); sys.stdin.read()`, path]);
    scope.defer('holder', () => void holder.kill());
    await once(holder.stdout, 'data');
    const file = await open(path);
    expect([await trySharedLock(file, 100, 10), await trySharedLock(file, 100, 9)]).toEqual([false, true]);
    holder.stdin.end();
    await once(holder, 'exit');
    expect(await trySharedLock(file, 100, 10)).toBe(true);
    const takeLock = () => execFileSync('python3', ['-c', lock, path], { stdio: 'pipe' });
    expect(takeLock).toThrow('BlockingIOError');
    await file.close();
    takeLock();
  },
);
