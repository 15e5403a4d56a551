/**
 * Gives each file its own `{out}`, because a task would overwrite the result of `a.pdf` with that of `a.docx`.
 *
 * A claim assigns an `{out}` to a watched file. It is appended to a claims file that all watches of one output folder
 * share, and flushed before the job is submitted. The first claim of an `{out}` wins and never expires, because the
 * result may outlast its source.
 */
import { closeSync, existsSync, fstatSync, openSync, readSync } from 'node:fs';
import { basename, dirname, extname, join } from 'node:path';
import { appendDurably } from '@reelhost/daemon/fs/durable-names';
import { keyOf } from '@reelhost/daemon/kept/task-results';
import { fileErrorMessage } from '@reelhost/protocol/internal';
import { CommandError, ExitCode } from '../../exit-codes.js';

/**
 * Assigns an `{out}` to a watched file. The path `file` is absolute, except in a {@link reservation}, and `out` is
 * relative to the output folder.
 */
export interface Claim {
  readonly file: string;
  readonly out: string;
  /** The `WatchedFile.birth` (creation time or inode) of `file` when it got its `{out}`. Since 0.9.0. */
  readonly birth?: string | undefined;
}

export class OutNames {
  readonly #byFile = new Map<string, Claim>();
  readonly #taken = new Set<string>();
  #readBytes = 0;

  /** @param isDryRun keeps new claims in memory, so that no file is written */
  constructor(
    private readonly claims: string,
    private readonly isDryRun = false,
  ) {
    this.refresh();
  }

  /**
   * Returns the file's `{out}`, and reserves one if it has none yet. A file `a.docx` gets `a` or, if other files have
   * taken that, the first free one of `a-docx`, `a-docx-2` and so on.
   */
  claim(file: string, name: string, birth?: string): string {
    for (;;) {
      this.refresh();
      const known = this.#byFile.get(file);
      if (known !== undefined) return known.out;
      const out = firstFreeName(name, (each) => !this.isTaken(each));
      // Another watch may claim the name first, so the next iteration reads the claims to learn who won.
      this.#append([{ file, out, birth }]);
    }
  }

  /**
   * Gives each file the `{out}` that it had in releases up to 0.2.0, which is its name without the extension. If
   * several files would get the same `{out}`, only the first does.
   */
  adopt(files: readonly { readonly file: string; readonly name: string }[]): void {
    this.refresh();
    const claims = files.map(({ file, name }) => ({ file, out: stemOf(name) })).filter((claim) => this.#isFree(claim));
    if (claims.length > 0) this.#append(claims);
  }

  /** Copies those claims of `other` whose file and `{out}` are still free. */
  merge(other: OutNames): void {
    const claims = [...other.#byFile.values()].filter((claim) => this.#isFree(claim));
    if (claims.length > 0) this.addAll(claims);
  }

  /** Stores several claims with one flush. Some may lose to another watch's, which `outOf` then shows. */
  addAll(claims: readonly Claim[]): void {
    this.#append(claims);
    this.refresh();
  }

  outOf(file: string): string | undefined {
    return this.#byFile.get(file)?.out;
  }

  isTaken(out: string): boolean {
    return this.#taken.has(keyOf(out));
  }

  /** Lists the last names of the other files' `{out}` that begin with this one and lie beside it, as keys. */
  longerThan(out: string): string[] {
    const own = keyOf(out);
    const longer: string[] = [];
    for (const key of this.#taken)
      if (key.length > own.length && key.startsWith(own) && dirname(key) === dirname(own)) longer.push(basename(key));
    return longer;
  }

  /** Lists the files within `folder` that have been given an `{out}`. The paths are relative to `folder`. */
  namesIn(folder: string): string[] {
    const start = join(folder, '/');
    return [...this.#byFile.keys()].filter((file) => file.startsWith(start)).map((file) => file.slice(start.length));
  }

  birthAtClaim(file: string): string | undefined {
    return this.#byFile.get(file)?.birth;
  }

  #isFree({ file, out }: Claim): boolean {
    return !this.#byFile.has(file) && !this.isTaken(out);
  }

  #take(claims: readonly (Claim | undefined)[]): void {
    for (const claim of claims) {
      if (claim === undefined || !this.#isFree(claim)) continue;
      this.#byFile.set(claim.file, claim);
      this.#taken.add(keyOf(claim.out));
    }
  }

  /** Begins each claim with a line break, because a kill may have truncated the last line. */
  #append(claims: readonly Claim[]): void {
    if (this.isDryRun) return this.#take(claims);
    try {
      appendDurably(this.claims, claims.map((claim) => `\n${JSON.stringify(claim)}`).join(''));
    } catch (cause) {
      throw new CommandError(ExitCode.unhealthy, `cannot write ${this.claims}: ${fileErrorMessage(cause)}`, { cause });
    }
  }

  /** Reads the claims that were stored since the last call, also by other watches. */
  refresh(): void {
    if (!existsSync(this.claims)) return;
    const descriptor = openSync(this.claims, 'r');
    try {
      const { size } = fstatSync(descriptor);
      const from = size < this.#readBytes ? 0 : this.#readBytes;
      const bytes = Buffer.alloc(size - from);
      readSync(descriptor, bytes, 0, bytes.length, from);
      // The last line is read again next time, because it may be incomplete.
      this.#readBytes = from + Math.max(0, bytes.lastIndexOf('\n'));
      this.#take(bytes.toString().split('\n').map(parse));
    } finally {
      closeSync(descriptor);
    }
  }
}

export function stemOf(name: string): string {
  return name.slice(0, name.length - extname(name).length);
}

/** Returns `a-docx` for `a.docx`, and the name itself if it has no extension. */
export function longerNameOf(name: string): string {
  return extname(name).length > 1 ? `${stemOf(name)}-${extname(name).slice(1)}` : stemOf(name);
}

/** Returns the first free one of `a`, `a-docx`, `a-docx-2` and so on for `a.docx`. */
export function firstFreeName(name: string, isFree: (out: string) => boolean): string {
  const longer = longerNameOf(name);
  let out = isFree(stemOf(name)) ? stemOf(name) : longer;
  for (let number = 2; !isFree(out); number++) out = `${longer}-${number}`;
  return out;
}

/** Returns a claim that keeps an `{out}` from every file. Its `file` is not absolute, so no watched file has it. */
export function reservation(out: string): Claim {
  return { file: `reserved:${out}`, out };
}

function parse(line: string): Claim | undefined {
  try {
    const { file, out, birth } = JSON.parse(line) as Partial<Claim>;
    return typeof file === 'string' && typeof out === 'string' ? { file, out, birth } : undefined;
  } catch {
    return undefined;
  }
}
