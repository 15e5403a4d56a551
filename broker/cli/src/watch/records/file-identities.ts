/**
 * Decides whether the hash that identifies a file's version includes the inode number. For a new file, the type of the
 * file system decides. For a known file, a stored hash of either form is accepted, because earlier releases included
 * the inode even on FAT and on a share that was mounted late.
 */
import type { WatchedFile } from '../scan/folder.js';
import { identityOf } from './identity.js';
import type { WatchMemory } from './memory.js';

export class FileIdentities {
  #keepsInodes = true;

  /** @param command see `commandKey` */
  constructor(
    private readonly command: unknown,
    private readonly memory: WatchMemory,
  ) {}

  of(file: WatchedFile): string {
    const usual = identityOf(this.command, file, !this.#keepsInodes);
    const stored = this.memory.of(file.name)?.identity ?? usual;
    return stored !== usual && stored === identityOf(this.command, file, this.#keepsInodes) ? stored : usual;
  }

  /**
   * Call this with each listing of the folder, so that file identities omit inode numbers where those are unstable.
   * @param keepsInodes whether the files will have the same inode numbers after the next mount
   */
  noteListing(files: readonly WatchedFile[], keepsInodes: boolean): void {
    this.#keepsInodes = keepsInodes;
    if (keepsInodes) return;
    // Store a new identity, without the inode number, for each successfully processed file whose identity includes it.
    // The old identity would not match after the next mount.
    const migrated = files.flatMap((file) => {
      const memo = this.memory.of(file.name);
      if (memo?.state !== 'done' || memo.identity !== identityOf(this.command, file, false)) return [];
      return { ...memo, identity: identityOf(this.command, file, true) };
    });
    if (migrated.length > 0) this.memory.addAll(migrated);
  }
}
