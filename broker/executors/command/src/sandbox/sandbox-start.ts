/**
 * Performs the handshake with a starting sandbox. A short script inside reports that the sandbox is built, and waits.
 * This process then opens the sandbox's in-memory folders, and lets the program start.
 *
 * The script's report shows that a later failure is the program's and not bubblewrap's, whatever the program prints.
 * The open folders can be measured and listed even after the sandbox has ended.
 */
import { closeSync, constants, openSync, readdirSync, statfsSync } from 'node:fs';
import type { Duplex } from 'node:stream';
import { processMark } from '@reelhost/daemon/platform/processes';
import type { ProcessTree } from '@reelhost/session-ops/process/process-tree';
import { onFirstProcess, SANDBOX_FDS } from '@reelhost/session-ops/sandbox/sandbox-link';

const { channel: CHANNEL } = SANDBOX_FDS;

/**
 * The command prefix that does the handshake inside the sandbox, and then starts the program. The program's arguments
 * are passed as `"$@"`, so the shell never interprets them.
 */
export const PRELUDE: readonly string[] = [
  '/bin/sh',
  '-c',
  `echo >&${CHANNEL} && read -r REELHOST_START <&${CHANNEL} && exec "$@" ${CHANNEL}>&-`,
  'sh',
];

export class SandboxStart {
  /** Whether the sandbox was built, so that all later output is the program's. */
  isBuilt = false;
  readonly #folders = new Map<string, number>();

  /**
   * @param measured the in-memory mounts whose size is measured
   * @param listed the folders in those mounts that are listed later
   */
  constructor(
    private readonly measured: readonly string[],
    private readonly listed: readonly string[],
  ) {}

  /**
   * Performs the start handshake. `onBuilt` is called just before the program starts, and may return false to prevent
   * the start.
   */
  attend(info: Duplex, channel: Duplex, tree: ProcessTree, onBuilt: (pid: number) => boolean): void {
    let pid: number | undefined;
    let isWaiting = false;
    const advance = (): void => {
      if (!isWaiting || pid === undefined || this.isBuilt) return;
      this.isBuilt = true;
      const start = processMark(pid);
      if (start !== null) tree.init = { pid, start };
      for (const path of new Set([...this.measured, ...this.listed])) this.#open(pid, path);
      channel.end(onBuilt(pid) ? '\n' : '');
    };
    onFirstProcess(info, (reported) => {
      pid = reported;
      advance();
    });
    channel.once('data', () => {
      isWaiting = true;
      advance();
    });
  }

  /** The size of all files in memory. */
  fileBytes(): number {
    return this.measured.reduce((sum, path) => {
      const fd = this.#folders.get(path);
      if (fd === undefined) return sum;
      const { blocks, bfree, bsize } = statfsSync(`/proc/self/fd/${fd}`);
      return sum + (blocks - bfree) * bsize;
    }, 0);
  }

  /** Returns a path to one of the `listed` folders, which stays valid after the sandbox has ended. */
  pathTo(path: string): string {
    return `/proc/self/fd/${this.#folders.get(path)}`;
  }

  /** Returns the names in one of the `listed` folders. */
  namesIn(path: string): string[] {
    try {
      return readdirSync(this.pathTo(path));
    } catch {
      return []; // The program has removed the folder, or taken away its read permission.
    }
  }

  /** Frees the memory of the sandbox's files. */
  close(): void {
    for (const fd of this.#folders.values()) closeSync(fd);
    this.#folders.clear();
  }

  #open(pid: number, path: string): void {
    try {
      this.#folders.set(path, openSync(`/proc/${pid}/root${path}`, constants.O_RDONLY | constants.O_DIRECTORY));
    } catch {
      // The sandbox was killed, or a setuid bubblewrap denies access to its root directory. The folder cannot be
      // measured then, but the size limit of its mount still applies.
    }
  }
}
