/**
 * Manages the session directories `<state>/sessions/<id>`, with mode 0700. Each is created when its session opens and
 * removed when it closes, and orphans are removed at start. An executor may add a folder of pins beside a directory,
 * which is removed with it.
 */
import { chmodSync, constants, existsSync, readdirSync, realpathSync, renameSync } from 'node:fs';
import { copyFile, rename, stat } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { listPins } from '@reelhost/daemon/cache/pins';
import { SourceCacheFolder } from '@reelhost/daemon/cache/source-cache';
import { removeTree } from '@reelhost/daemon/fs/folder-tree';
import { makePrivateFolder } from '@reelhost/daemon/fs/private-folder';
import { PIN_FOLDER_SUFFIX, pinFolderOf } from '@reelhost/daemon/host/state-dir';
import { diskSpace } from '@reelhost/daemon/platform/disk-space';
import { flushFile, flushFolder } from '@reelhost/daemon/platform/flush';

export class SessionDirectories {
  /** The absolute path of the folder that contains all session directories. */
  readonly root: string;
  readonly #trash: string;
  readonly #cache: SourceCacheFolder;

  constructor(
    stateDirectory: string,
    private readonly hostReserveBytes = 0,
  ) {
    this.#cache = new SourceCacheFolder(stateDirectory);
    makePrivateFolder(join(stateDirectory, 'sessions'));
    this.root = realpathSync(join(stateDirectory, 'sessions'));
    chmodSync(this.root, 0o700);
    this.#trash = join(realpathSync(stateDirectory), 'sessions-removed');
  }

  pathOf(sessionId: string): string {
    return join(this.root, sessionId);
  }

  /** Creates a session's directory unless it exists. @throws the error of the file system. */
  make(sessionId: string): void {
    const path = this.pathOf(sessionId);
    // Do not flush the new directory, because that would block the broker. The executor that writes into the directory
    // flushes its entry.
    makePrivateFolder(path, { flush: false });
    chmodSync(path, 0o700);
  }

  hasPins(sessionId: string): boolean {
    return existsSync(pinFolderOf(this.pathOf(sessionId)));
  }

  /**
   * Replaces each of a session's links to a cached source (a pin) with a copy. No job of the session may run meanwhile.
   * After a crash, each file is either the link or a complete copy.
   * @throws the error of the file system; ENOSPC also if a copy would leave less than `hostReserveBytes` free
   */
  async unpin(sessionId: string): Promise<void> {
    const path = this.pathOf(sessionId);
    // Write the copy in the pin folder, so that after a crash it is cleaned up like an unused pin.
    const copy = join(pinFolderOf(path), 'copy');
    for (const [name, pin] of await listPins(path, Number.POSITIVE_INFINITY)) {
      await removeTree(copy);
      const { size } = await stat(pin);
      await this.#cache.makeRoom(this.hostReserveBytes, size);
      if ((await diskSpace(path)).freeBytes - size < this.hostReserveBytes)
        throw Object.assign(new Error('no space left for a copy'), { code: 'ENOSPC' });
      await copyFile(pin, copy, constants.COPYFILE_EXCL | constants.COPYFILE_FICLONE);
      await flushFile(copy);
      await rename(copy, join(path, name));
      await flushFolder(dirname(join(path, name)));
      // Remove the pin now, so that the cache can evict its entry to free space for the next copy.
      await removeTree(pin);
    }
    await removeTree(pinFolderOf(path));
  }

  /** Removes a session's directory and its pins. Files that cannot be removed are tried again at the next start. */
  remove(sessionId: string): Promise<void> {
    const path = this.pathOf(sessionId);
    return removeTree(pinFolderOf(path)).finally(() => removeTree(path));
  }

  /** Moves orphaned session directories to a trash folder at once. `done` resolves after their slower deletion. */
  sweep(
    isAlive: (sessionId: string) => boolean,
    stamp: string,
  ): { readonly directories: number; readonly done: Promise<void> } {
    const orphans = readdirSync(this.root).filter((name) => !isAlive(basename(name, PIN_FOLDER_SUFFIX)));
    if (orphans.length > 0) makePrivateFolder(join(this.#trash, stamp), { flush: false });
    for (const name of orphans) {
      // Restore the permissions, because a program may have removed them, and the directory could then not be moved.
      chmodSync(join(this.root, name), 0o700);
      renameSync(join(this.root, name), join(this.#trash, stamp, name));
    }
    const done = removeTree(this.#trash).catch(() => undefined);
    return { directories: orphans.filter((name) => !name.endsWith(PIN_FOLDER_SUFFIX)).length, done };
  }
}
