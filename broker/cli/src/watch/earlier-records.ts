/**
 * Tells `--mark-done` what any watch has recorded for a file of the same name, size and time. A record does not name its
 * watch, and a watch with new paths has new records, so this is all that shows which files had failed before a move.
 */
import { existsSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { CommandError } from '../exit-codes.js';
import type { WatchedFile } from './folder.js';
import { type Memo, stateError, WatchMemory } from './memory.js';

const DIGITS_OF_A_SECOND = 9;

export class EarlierRecords {
  readonly #byName = new Map<string, Pick<Memo, 'mark' | 'state'>[]>();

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

  /** `unfinished` includes failed jobs. */
  outcomeOf({ name, mark }: WatchedFile): 'none' | 'done' | 'unfinished' | 'both' {
    const equal = this.#byName.get(name)?.filter((memo) => memo.mark !== undefined && isCopyOf(mark, memo.mark)) ?? [];
    const done = equal.filter(({ state }) => state === 'done').length;
    if (done === 0) return equal.length === 0 ? 'none' : 'unfinished';
    return done === equal.length ? 'done' : 'both';
  }

  #add(memory: WatchMemory): void {
    for (const name of memory.unsortedNames()) {
      const memo = memory.of(name);
      if (memo !== undefined) this.#byName.set(name, [...(this.#byName.get(name) ?? []), memo]);
    }
  }
}

/** Compares two fingerprints. A move through `tar` or to a share cuts off the last digits of the time, up to a second. */
function isCopyOf(copy: string, original: string): boolean {
  const cut = copy.replace(new RegExp(`0{1,${DIGITS_OF_A_SECOND}}$`), '');
  return copy.length === original.length && original.startsWith(cut);
}
