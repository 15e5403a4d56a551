/** Defines the files and sockets that `runChild` passes to a sandbox, and detects when a sandbox has ended. */
import type { Duplex } from 'node:stream';
import { setTimeout as wait } from 'node:timers/promises';
import { hasProcessEnded } from '@reelhost/daemon/platform/processes';
import type { ProcessTree } from '../process/process-tree.js';

/** The descriptor numbers of a {@link SandboxLink} in the child. Its `files` are numbered upwards from `files`. */
export const SANDBOX_FDS = { channel: 5, info: 6, files: 7 } as const;

/** The options that make bubblewrap report the pid of the sandbox's first process. */
export const INFO_WORDS: readonly string[] = ['--info-fd', String(SANDBOX_FDS.info)];

/**
 * How long to wait for the kernel to end a sandbox's processes. After this time, the run searches for leftover
 * processes.
 */
const TAKE_DOWN_MS = 100;

/**
 * The files and sockets that a sandbox receives. A run with a sandbox cannot have `onProgress`, because progress uses
 * the same descriptor as the `channel` socket.
 */
export interface SandboxLink {
  /** Descriptors of this process that the child gets, or bytes that it reads from a pipe. */
  readonly files: readonly (number | Uint8Array)[];
  /** Called once the child has started, with this process's ends of the two sockets. It should set `tree.init`. */
  attend(info: Duplex, channel: Duplex, tree: ProcessTree): void;
}

/** Calls `onPid` once bubblewrap has reported the sandbox's first process on its `info` socket. */
export function onFirstProcess(info: Duplex, onPid: (pid: number) => void): void {
  let text = '';
  const onData = (chunk: Buffer): void => {
    text += chunk.toString('latin1');
    const pid = /"child-pid": (\d+)\D/.exec(text)?.[1];
    if (pid === undefined) return;
    info.off('data', onData);
    onPid(Number(pid));
  };
  info.on('data', onData);
}

/**
 * Waits up to TAKE_DOWN_MS, and returns whether the sandbox has ended. It checks only the sandbox's first process,
 * because no other process of a PID namespace outlives that one.
 * @param start without it, a later process with the same pid makes the result false, but never true
 */
export async function isTakenDown({ pid, start }: { pid: number; start: string | null }): Promise<boolean> {
  const until = performance.now() + TAKE_DOWN_MS;
  while (!hasProcessEnded(pid, start)) {
    if (performance.now() > until) return false;
    await wait(1);
  }
  return true;
}
