/** Checks that the watched folder and the output folder exist, and creates the output folder where that is safe. */
import { existsSync } from 'node:fs';
import { dirname } from 'node:path';
import { isDiskError } from '@reelhost/daemon/fs/disk-errors';
import { makeFolder } from '@reelhost/daemon/fs/durable-names';
import { unmountedOutReason } from '@reelhost/daemon/platform/mount-points';
import { expandHome, isFolder, type PathOptions } from '../../config/paths.js';
import { formerFolderOf } from '../records/former-records.js';
import { stateFolderOf } from '../records/watch-state.js';
import { OutMount, unmountedText } from './out-mount.js';

/**
 * The watched folder and the output folder, with symbolic links resolved. `out` is empty for a task without `--out`.
 */
export interface WatchPaths {
  readonly folder: string;
  readonly out: string;
}

export interface MissingFolder {
  readonly which: keyof WatchPaths;
  /** The message for the user, if the cause is an empty mount point. */
  readonly reason?: string;
}

export class FolderPresence {
  readonly #stateFolder: string;
  readonly #formerFolder: string | undefined;
  readonly #namedOut: string | undefined;
  #waitsForMount = false;
  #wasOutUsable = false;

  constructor(options: PathOptions & { readonly out?: string | undefined }) {
    this.#stateFolder = stateFolderOf(options);
    this.#formerFolder = formerFolderOf(options);
    this.#namedOut = options.out && expandHome(options.out);
  }

  /**
   * @param create the output folder as the user has named it, if it may be created
   * @throws the file system's error if the folder cannot be created
   */
  findMissing({ folder, out }: WatchPaths, create?: string): MissingFolder | undefined {
    const missingOut = out === '' ? undefined : this.#checkOut(out, create);
    this.#wasOutUsable = missingOut === undefined;
    // If both folders are missing, report the watched folder, but keep any advice to mount the output folder's disk.
    // The watched folder may be on that disk too. A user told to create it would write into the empty mount point.
    return isReachable(folder) ? missingOut : { ...missingOut, which: 'folder' };
  }

  #checkOut(out: string, create: string | undefined): MissingFolder | undefined {
    // Access the folder before reading the mount table, because the access may trigger an automounter.
    const wasThere = isReachable(out);
    const mount = new OutMount(this.#stateFolder, out, this.#namedOut ?? out, this.#formerFolder);
    const unmounted = mount.unmounted();
    // The owner declares that the unmounted disk is no longer used by putting a file into its empty mount point.
    const isRetired = this.#waitsForMount && unmounted !== undefined;
    this.#waitsForMount = unmounted?.isEmpty === true;
    if (unmounted?.isEmpty === true) return { which: 'out', reason: unmountedText(unmounted.path, out) };
    // That check lists the folder, which is too slow on a share for every poll. `OutMount` notices a later unmount.
    const reason = wasThere && this.#wasOutUsable ? undefined : unmountedOutReason(out);
    if (reason !== undefined) return { which: 'out', reason };
    try {
      if (!wasThere && (create !== undefined || isRetired)) makeLastFolder(create ?? out);
    } catch (error) {
      if (create !== undefined && !isDiskError(error)) throw error;
    }
    if (!isReachable(out)) return { which: 'out' };
    mount.record();
    return undefined;
  }
}

/** Creates only the path's last folder, because missing parents may be on a disk that is not mounted. */
function makeLastFolder(path: string): void {
  if (!existsSync(path) && isFolder(dirname(path))) makeFolder(path);
}

function isReachable(path: string): boolean {
  try {
    return isFolder(path);
  } catch {
    return false;
  }
}
