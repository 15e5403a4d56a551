/**
 * Tells `--mark-done` what any watch has recorded for a file of the same name, size and time. A record does not name its
 * watch, and a watch with new paths has new records, so this is all that shows which files had failed before a move.
 */
import { existsSync, readdirSync } from 'node:fs';
import { basename, join } from 'node:path';
import { CommandError } from '../../exit-codes.js';
import { type Memo, stateError, WatchMemory } from '../records/memory.js';
import type { WatchedFile } from '../scan/folder.js';

const DIGITS_OF_A_SECOND = 9;

export class EarlierRecords {
  readonly #byName = new Map<string, Pick<Memo, 'mark' | 'state'>[]>();
  /** The `likenessOf` each failed or unfinished record. */
  readonly #unfinished = new Set<string>();

  /** Reads the records of all watches in these folders, and changes none. @throws CommandError */
  constructor(stateFolders: readonly string[]) {
    for (const folder of new Set(stateFolders)) {
      try {
        const files = existsSync(folder) ? readdirSync(folder).filter((name) => name.endsWith('.jsonl')) : [];
        for (const name of files) this.#add(new WatchMemory(join(folder, name), false, true));
      } catch (cause) {
        throw cause instanceof CommandError ? cause : stateError(folder, 'read', cause);
      }
    }
  }

  /** `unfinished` includes failed jobs. One done record is enough for `done`. */
  outcomeOf({ name, mark }: WatchedFile): 'none' | 'done' | 'unfinished' {
    const equal = this.#byName.get(name)?.filter((memo) => memo.mark !== undefined && isCopyOf(mark, memo.mark)) ?? [];
    if (equal.length === 0) return 'none';
    return equal.some(({ state }) => state === 'done') ? 'done' : 'unfinished';
  }

  /**
   * Whether a failed or unfinished record has the file's base name and size, which survive both `cp -r` and a move into
   * a subfolder. Another file may have them too, so this justifies only a warning.
   */
  resemblesUnfinished({ name, mark }: WatchedFile): boolean {
    return this.#unfinished.has(likenessOf(name, mark));
  }

  #add(memory: WatchMemory): void {
    for (const name of memory.unsortedNames()) {
      const memo = memory.of(name);
      if (memo !== undefined) this.#byName.set(name, [...(this.#byName.get(name) ?? []), memo]);
      if (memo?.mark !== undefined && memo.state !== 'done') this.#unfinished.add(likenessOf(name, memo.mark));
    }
  }
}

/** Joins a file's base name and the size in its fingerprint. */
function likenessOf(name: string, mark: string): string {
  return `${basename(name)}/${mark.split(':')[0]}`;
}

/** Compares two fingerprints. A move through `tar` or to a share cuts off the last digits of the time, up to a second. */
function isCopyOf(copy: string, original: string): boolean {
  const cut = copy.replace(new RegExp(`0{1,${DIGITS_OF_A_SECOND}}$`), '');
  return copy.length === original.length && original.startsWith(cut);
}
