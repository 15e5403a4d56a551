/**
 * Lets a child process touch a user's paths before this process does. On a mount that hangs, a call of this process
 * would block the event loop, or one of Node's four threads. A disk that replies with an error has answered too.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { resolve } from 'node:path';
import { MAX_PATH_BYTES, runOnPaths, type runScript } from '../platform/fixed-script.js';
import { systemPath } from '../platform/system-folders.js';

/** How long a cleanup waits for a disk before it leaves its files there. */
const SILENT_DISK_MS = 2_000;

/**
 * A script that touches the disks of its arguments. The kernel answers a lookup from its cache for a while after a hang
 * has begun, but never `statfs`. That call goes to the nearest folder or link of each path. The number of those targets
 * is capped, because a list may name thousands.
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
 * The running probes, by folder. A process that waits for a mount may survive SIGKILL, so no folder gets a second
 * probe.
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

/** Whether the disk of a folder answers within {@link SILENT_DISK_MS}. While it stays silent, later calls do not wait. */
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
