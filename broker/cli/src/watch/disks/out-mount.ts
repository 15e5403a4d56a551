/**
 * Remembers the mount point of an output folder, so that a watch notices when that disk is unmounted. Results would
 * otherwise go to the underlying disk, and the next mount would hide them. The mount point is stored in a file, because
 * an unmounted one looks like any other empty folder.
 *
 * A container's bind mount of an empty mount point counts as mounted. A queued job still writes there if it belongs to
 * a task, or if its output folder is the mount point itself.
 */
import { existsSync, opendirSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { makePrivateFolder } from '@reelhost/daemon/fs/private-folder';
import { writeWhole } from '@reelhost/daemon/fs/whole-file';
import { liesOnMount, listMounts } from '@reelhost/daemon/platform/mounts';
import { digest } from '../records/identity.js';

/** A recorded mount point with nothing mounted on it. */
export interface Unmounted {
  readonly path: string;
  readonly isEmpty: boolean;
}

/**
 * Compares the mount point stored for an output folder with the system's mount table, to detect an unmounted disk. Both
 * are read once, at construction, so that `unmounted` and `record` see the same mounts.
 */
export class OutMount {
  readonly #mounts = mountPoints();
  readonly #records: readonly { readonly file: string; readonly path: string }[];

  /**
   * @param out the output folder, with symbolic links resolved
   * @param named the output folder as the user gave it. The mount point is stored under this path too, because a
   * symbolic link on a share cannot be resolved while the share is unmounted
   * @param formerFolder has the records that `stateFolder` lacks, see former-records.ts
   */
  constructor(
    stateFolder: string,
    private readonly out: string,
    named: string,
    formerFolder?: string,
  ) {
    this.#records = [...new Set([out, named])].map((path) => {
      const name = `${digest(path)}.mount`;
      const file = join(stateFolder, name);
      return {
        file,
        path: readRecord(formerFolder === undefined || existsSync(file) ? file : join(formerFolder, name)),
      };
    });
  }

  unmounted(): Unmounted | undefined {
    if (this.#mounts.length === 0) return undefined;
    const paths = this.#records.map(({ path }) => path);
    const path = paths.find((each) => each !== '/' && liesOnMount(this.out, each) && !this.#mounts.includes(each));
    return path === undefined ? undefined : { path, isEmpty: isEmptyFolder(path) };
  }

  /** Stores the output folder's mount point. Call this only when the folder exists. */
  record(): void {
    const mountPoint = this.#mounts.findLast((path) => liesOnMount(this.out, path));
    if (mountPoint === undefined) return;
    for (const { file } of this.#records.filter(({ path }) => path !== mountPoint)) {
      try {
        makePrivateFolder(dirname(file));
        writeWhole(file, `${mountPoint}\n`);
      } catch {
        // The state directory may be full. The next check writes the record.
      }
    }
  }
}

/** Tells the owner what to do about an empty mount point. */
export function unmountedText(mount: string, content: string): string {
  const advice = `mount it, or put any file into ${mount} if you no longer use that disk`;
  return `nothing is mounted on ${mount}, which held ${content}; ${advice}`;
}

export function mountPoints(): string[] {
  return listMounts().map(({ path }) => path);
}

/** Returns the recorded mount point, or `/` if there is none. The root needs no record, as it is always mounted. */
function readRecord(file: string): string {
  try {
    return readFileSync(file, 'utf8').slice(0, -1) || '/';
  } catch {
    return '/';
  }
}

export function isEmptyFolder(path: string): boolean {
  try {
    const folder = opendirSync(path);
    try {
      return folder.readSync() === null;
    } finally {
      folder.closeSync();
    }
  } catch {
    return false;
  }
}
