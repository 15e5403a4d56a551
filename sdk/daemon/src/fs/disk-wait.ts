/**
 * Checks in a child process that the disks of a user's paths respond, before this process accesses them. On a hung
 * mount, a direct call would block the event loop or one of Node's four pool threads. An error counts as a response.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { resolve } from 'node:path';
import { MAX_PATH_BYTES, runOnPaths, type runScript } from '../platform/fixed-script.js';
import { systemPath } from '../platform/system-folders.js';

/** How long a cleanup waits for a disk before it leaves its files there. */
const SILENT_DISK_MS = 2_000;

/**
 * A shell script that blocks until the disks of its arguments respond. It calls `statfs`, because the kernel may still
 * answer an ordinary lookup from its cache after a disk has hung. For each path it checks the nearest existing folder
 * or link, but at most 64 of them, because a list may have thousands of paths.
 */
const TOUCH = `
last= count=0
for path do
  shift
  until [ -d "$path" ] || [ -L "$path" ]; do path=\${path%/*}; path=\${path:-/}; done
  if [ "$path" != "$last" ] && [ "$count" -lt 64 ]; then set -- "$@" "$path"; count=$((count + 1)); fi
  last=$path
done
exec stat -f -- "$@" >/dev/null 2>&1`;

/**
 * The running {@link TOUCH} processes, by folder. A folder gets only one at a time, because a process that waits for a
 * hung mount may survive SIGKILL.
 */
const probes = new Map<string, { readonly child: ChildProcess; readonly answer: Promise<boolean> }>();

/**
 * Waits until the disks of `paths` respond. There is no time limit, because a disk may be spinning up. If no shell can
 * start, it does not wait.
 * @param paths absolute; they need not exist @throws the reason of `signal`
 */
export async function waitForDisks(
  paths: readonly string[],
  signal: AbortSignal,
  run: typeof runScript,
): Promise<void> {
  const valid = paths.filter((path) => path.startsWith('/') && path.length < MAX_PATH_BYTES && !path.includes('\0'));
  await runOnPaths(TOUCH, valid, signal, run).catch(() => undefined);
  signal.throwIfAborted();
}

/**
 * Whether a folder's disk responds within {@link SILENT_DISK_MS}. After a timeout, further calls for that folder return
 * false at once until the disk responds.
 */
export function answersSoon(folder: string): Promise<boolean> {
  const known = probes.get(folder);
  if (known !== undefined) return known.answer;
  const child = spawn('/bin/sh', ['-c', TOUCH, 'sh', resolve(folder)], {
    cwd: '/',
    env: { PATH: systemPath() },
    stdio: 'ignore',
  });
  child.unref();
  const answer = new Promise<boolean>((settle) => {
    // `setImmediate` lets the child's exit be handled first, because after a blocked event loop timers fire before it.
    const timer = setTimeout(() => setImmediate(settle, false), SILENT_DISK_MS);
    const onEnd = (): void => {
      clearTimeout(timer);
      probes.delete(folder);
      if (probes.size === 0) process.off('exit', killProbes);
      settle(child.signalCode === null);
    };
    child.once('exit', onEnd).once('error', onEnd);
  });
  if (probes.size === 0) process.on('exit', killProbes);
  probes.set(folder, { child, answer });
  return answer;
}

function killProbes(): void {
  for (const { child } of probes.values()) child.kill('SIGKILL');
}
