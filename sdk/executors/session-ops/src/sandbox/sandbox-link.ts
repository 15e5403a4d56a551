/** What connects a run to the sandbox around its program. */
import { openSync, readdirSync, readFileSync } from 'node:fs';
import type { Duplex } from 'node:stream';
import { setTimeout as wait } from 'node:timers/promises';
import { hasProcessEnded } from '@reelhost/daemon/platform';
import type { ProcessTree } from '../process/process-tree.js';

/** The descriptors of a {@link SandboxLink} in the child. `files` is the first of several. */
export const SANDBOX_FDS = { info: 5, channel: 6, files: 7 } as const;

/** The kernel needs a moment to take a sandbox down. If it takes longer, the run looks for processes that are left. */
const TAKE_DOWN_MS = 100;

const O_CLOEXEC = 0o2000000;

/** Found once: Node sets close-on-exec on every descriptor that it opens later. */
let inherited: { readonly fds: readonly number[]; readonly cover: number } | undefined;

/** It excludes `onProgress`, which has the same descriptor as `info`. */
export interface SandboxLink {
  /** Descriptors of this process that the child gets. */
  readonly files: readonly number[];
  /** Called after the start, with this side of two sockets. It should set `tree.init`. */
  attend(info: Duplex, channel: Duplex, tree: ProcessTree): void;
}

/**
 * The child's descriptors from `SANDBOX_FDS.info` on. Whoever has started the host may have left files open in it, and
 * bubblewrap would pass those on. So each is replaced by /dev/null.
 */
export function sandboxStdio({ files }: SandboxLink): (number | 'pipe' | 'ignore')[] {
  inherited ??= {
    fds: readdirSync('/proc/self/fd').map(Number).filter(isInherited),
    cover: openSync('/dev/null', 'r'),
  };
  const stdio: (number | 'pipe' | 'ignore')[] = ['pipe', 'pipe', ...files];
  for (let fd = SANDBOX_FDS.info + stdio.length; fd <= Math.max(...inherited.fds); fd += 1)
    stdio.push(inherited.fds.includes(fd) ? inherited.cover : 'ignore');
  return stdio;
}

function isInherited(fd: number): boolean {
  try {
    const flags = /^flags:\s*(\d+)/m.exec(readFileSync(`/proc/self/fdinfo/${fd}`, 'latin1'))?.[1] ?? '0';
    return (Number.parseInt(flags, 8) & O_CLOEXEC) === 0;
  } catch {
    return false; // It was closed meanwhile.
  }
}

/** Whether the sandbox ends by itself. No process of a PID namespace outlives the first one. */
export async function isTakenDown({ pid, start }: NonNullable<ProcessTree['init']>): Promise<boolean> {
  const until = performance.now() + TAKE_DOWN_MS;
  while (!hasProcessEnded(pid, start)) {
    if (performance.now() > until) return false;
    await wait(1);
  }
  return true;
}
