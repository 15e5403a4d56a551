/**
 * Chooses between a file's two identities, with and without its inode number. The file system decides for a new file.
 * A known file keeps the stored one, because earlier releases counted the inode on FAT and on a share that came late.
 */
import type { WatchedFile } from './folder.js';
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

  /** @param keepsInodes the files will have the same inode numbers after the next mount */
  noteListing(files: readonly WatchedFile[], keepsInodes: boolean): void {
    this.#keepsInodes = keepsInodes;
    if (keepsInodes) return;
    // A record that counts the inode would hold only until that mount.
    const migrated = files.flatMap((file) => {
      const memo = this.memory.of(file.name);
      if (memo?.state !== 'done' || memo.identity !== identityOf(this.command, file, false)) return [];
      return { ...memo, identity: identityOf(this.command, file, true) };
    });
    if (migrated.length > 0) this.memory.addAll(migrated);
  }
}
