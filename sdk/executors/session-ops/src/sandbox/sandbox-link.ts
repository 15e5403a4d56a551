/** Connects a run to the sandbox around its program. */
import type { Duplex } from 'node:stream';
import { setTimeout as wait } from 'node:timers/promises';
import { hasProcessEnded } from '@reelhost/daemon/platform';
import type { ProcessTree } from '../process/process-tree.js';

/** The descriptors of a {@link SandboxLink} in the child. `files` is the first of several. */
export const SANDBOX_FDS = { info: 5, channel: 6, files: 7 } as const;

/** The kernel needs a moment to take a sandbox down. If it takes longer, the run looks for processes that are left. */
const TAKE_DOWN_MS = 100;

/**
 * The files and sockets that a sandbox receives. A run cannot also have `onProgress`, which uses the descriptor of
 * `info`.
 */
export interface SandboxLink {
  /** Descriptors of this process that the child gets, or bytes that it reads from a pipe. */
  readonly files: readonly (number | Uint8Array)[];
  /** Called after the start, with this side of two sockets. It should set `tree.init`. */
  attend(info: Duplex, channel: Duplex, tree: ProcessTree): void;
}

/** Waits briefly, and returns whether the sandbox has ended. No process of a PID namespace outlives the first one. */
export async function isTakenDown({ pid, start }: NonNullable<ProcessTree['init']>): Promise<boolean> {
  const until = performance.now() + TAKE_DOWN_MS;
  while (!hasProcessEnded(pid, start)) {
    if (performance.now() > until) return false;
    await wait(1);
  }
  return true;
}
