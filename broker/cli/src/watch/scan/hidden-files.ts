/**
 * Remembers the due files that have gone with a disk that was mounted on a subfolder, or that a disk error hides. They
 * are still left, but delay no other file. left-files.ts handles a loss of the whole folder.
 */
import { dirname } from 'node:path';
import { liesOnMount } from '@reelhost/daemon/platform/mounts';
import type { Delay } from '../disks/disk-faults.js';
import { isEmptyFolder, mountPoints, unmountedText } from '../disks/out-mount.js';
import type { WatchedFile } from './folder.js';

interface Hidden {
  readonly file: WatchedFile;
  /** The mount points between the watched folder and the file. */
  readonly mounts: readonly string[];
  /** Undefined until the next scan, and while a file that has come back settles again. */
  delay?: Delay | undefined;
}

export class HiddenFiles {
  readonly #files = new Map<string, Hidden>();
  /** The mount points below the watched folder, at the start or the end of the last scan. */
  #mounts: readonly string[] = [];
  /** Those at the start of the current scan. A disk may come or go after the scan has passed its mount point. */
  #mountsAtStart: readonly string[] = [];

  constructor(private readonly folder: string) {}

  /** Returns one entry for each hidden file that is not `running`. */
  delays(running: ReadonlySet<string>): (Delay | undefined)[] {
    return [...this.#files.values()].filter(({ file }) => !running.has(file.name)).map(({ delay }) => delay);
  }

  /** Records that a due file is no longer as it was listed. The next `update` looks for the cause. */
  add(file: WatchedFile): void {
    this.#files.set(file.name, { file, mounts: this.#mounts.filter((path) => liesOnMount(file.path, path)) });
  }

  /** Call this before each scan. */
  noteStart(): void {
    this.#mountsAtStart = this.#readMounts();
  }

  /**
   * Call this after each scan. It forgets the files that were simply removed or changed, or are due again.
   * @param diskErrors the reason for each file or subfolder that a disk error has kept from being read
   * @param stateOf `seen` for a file that is due or finished, and `settling` for one that is back unchanged
   * @returns false if a file's disk has come or gone during the scan, so that only another scan can judge that file
   */
  update(
    diskErrors: ReadonlyMap<string, string | undefined>,
    stateOf: (file: WatchedFile) => 'seen' | 'settling' | undefined,
  ): boolean {
    const before = this.#mountsAtStart;
    const needed = new Set([...this.#files.values()].flatMap(({ mounts }) => mounts));
    // A mount point that is missing has been removed or moved, like any other subfolder.
    const lost = new Set([...needed].filter((path) => !before.includes(path) && isEmptyFolder(path)));
    const after = this.#readMounts();
    this.#mounts = [...new Set([...before, ...after])];
    const changed = this.#mounts.filter((path) => before.includes(path) !== after.includes(path));
    let isComplete = true;
    for (const [name, hidden] of this.#files) {
      const { file, mounts } = hidden;
      const state = stateOf(file);
      if (state !== 'seen' && mounts.some((path) => changed.includes(path))) {
        isComplete = false;
        continue;
      }
      const mount = mounts.find((path) => lost.has(path));
      let reason = mount === undefined ? undefined : unmountedText(mount, 'watched files');
      for (let at = name; at !== '.'; at = dirname(at)) reason ??= diskErrors.get(at);
      if (state === 'seen' || (reason ?? state) === undefined) this.#files.delete(name);
      hidden.delay = reason === undefined ? undefined : { reason, isDiskFault: true };
    }
    return isComplete;
  }

  #readMounts(): string[] {
    return mountPoints().filter((path) => path !== this.folder && liesOnMount(path, this.folder));
  }
}
