/**
 * Tells which values of `{out}` have a result in the output folder, which is a file or folder named `{out}` or
 * `{out}.*`. Each subfolder is listed once, however many names are checked. All names are relative to the output folder.
 */
import { readdirSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { isBackup } from '@reelhost/daemon/fs/backups';
import { keyOf } from '@reelhost/daemon/kept/task-results';
import { fileErrorMessage } from '@reelhost/protocol/internal';
import { CommandError, ExitCode } from '../../exit-codes.js';

/** The number that `OutNames` appends to a name that is taken. */
const NUMBER = /-(?:[2-9]|[1-9]\d+)$/;

export class ResultNames {
  readonly #listed = new Set<string>();
  readonly #outs = new Set<string>();
  readonly #keys = new Set<string>();
  /** The keys that end in a number, by the part before it. */
  readonly #numbered = new Map<string, Set<string>>();

  constructor(private readonly folder: string) {}

  has(out: string): boolean {
    this.#list(dirname(out));
    return this.#outs.has(out.normalize('NFC'));
  }

  /** Like `has`, but ignores case, as some file systems do. */
  mayHave(out: string): boolean {
    this.#list(dirname(out));
    return this.#keys.has(keyOf(out));
  }

  /** Returns those of `out-2`, `out-3` and so on that may have a result. */
  numbered(out: string): string[] {
    this.#list(dirname(out));
    return [...(this.#numbered.get(keyOf(out)) ?? [])];
  }

  #list(within: string): void {
    if (this.#listed.has(within)) return;
    this.#listed.add(within);
    for (const name of namesIn(join(this.folder, within)).filter((each) => !isBackup(each))) {
      // The result `a.b.txt` may belong to the `{out}` `a`, `a.b` or `a.b.txt`.
      for (let end = name.length; end > 0; end = name.lastIndexOf('.', end - 1))
        this.#add(join(within, name.slice(0, end)));
    }
  }

  #add(out: string): void {
    const key = keyOf(out);
    this.#outs.add(out.normalize('NFC'));
    this.#keys.add(key);
    const base = key.replace(NUMBER, '');
    if (base !== key) this.#numbered.set(base, (this.#numbered.get(base) ?? new Set<string>()).add(key));
  }
}

/** @throws CommandError if the folder exists but cannot be listed, because it may hold results */
function namesIn(folder: string): string[] {
  try {
    return readdirSync(folder);
  } catch (cause) {
    const { code } = cause as NodeJS.ErrnoException;
    if (code === 'ENOENT' || code === 'ENOTDIR') return [];
    const problem = `cannot list the results, so nothing was marked: ${fileErrorMessage(cause)}`;
    throw new CommandError(ExitCode.unhealthy, problem, { cause });
  }
}
