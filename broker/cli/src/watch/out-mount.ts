/**
 * Records the mount point of an output folder. While nothing is mounted there, results would go to the underlying disk,
 * and the next mount would hide them. The record is needed because an empty parent folder need not be a mount point.
 */
import { opendirSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { liesOnMount, listMounts } from '@reelhost/daemon/internal';
import { makePrivateFolder } from '@reelhost/daemon/private-folder';
import { writeWhole } from '@reelhost/daemon/whole-file';
import { digest } from './identity.js';

/** A recorded mount point with nothing mounted on it. */
export interface Unmounted {
  readonly path: string;
  readonly isEmpty: boolean;
}

/** A snapshot of the records and the mount table, so that `unmounted` and `record` see the same mounts. */
export class OutMount {
  readonly #mounts = mountPoints();
  readonly #records: readonly { readonly file: string; readonly path: string }[];

  /**
   * @param out a path without links
   * @param named the path as the user gave it. It gets its own record, because a symbolic link on the share cannot be
   * resolved while the share is unmounted
   */
  constructor(
    stateFolder: string,
    private readonly out: string,
    named: string,
  ) {
    const files = [...new Set([out, named])].map((path) => join(stateFolder, `${digest(path)}.mount`));
    this.#records = files.map((file) => ({ file, path: readRecord(file) }));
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

function isEmptyFolder(path: string): boolean {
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
