/**
 * Decides what happens to an existing file at the path of an output. The functions are pure. See "Existing files" in
 * docs/reference/task-sandbox.md.
 */

export interface ExistingFile {
  /** The file's path, with the links in its folder's path resolved. */
  readonly path: string;
  readonly kind: 'file' | 'folder' | 'link' | 'special';
  readonly mode: number;
  /** Whether the system forbids the host's user to write it. */
  readonly isWriteDenied: boolean;
  readonly isInput: boolean;
  readonly hasSameBytes: boolean;
}

export interface NewOutput {
  readonly kind: 'file' | 'folder';
  readonly mode: number;
}

export interface ReplaceRules {
  /** The job's `out`, with the links in its folder's path resolved. */
  readonly out: string;
  readonly inputPaths: ReadonlySet<string>;
  /** The task's `replace` setting. */
  readonly replace: boolean | undefined;
}

/**
 * `replace` keeps nothing. After `replaceAndWarn` the old file is kept unless the same job has made it, and after `backUp`
 * in any case.
 */
export type ReplaceDecision =
  | { readonly action: 'merge' | 'keep' | 'replace' | 'replaceAndWarn' | 'backUp' }
  | { readonly action: 'block'; readonly reason: string };

/**
 * The suffixes that SQLite and DuckDB add to a database's path for its log files. An output must not replace such a
 * file even with a backup, because a database loses rows when its log moves.
 */
export const COMPANION_SUFFIXES: readonly string[] = ['-wal', '-shm', '-journal', '.wal'];

export function decideReplacement(existing: ExistingFile, output: NewOutput, rules: ReplaceRules): ReplaceDecision {
  if (existing.kind === 'link') return block('it is a link');
  // Never replace an input, because after a crash the job would run again on its own output.
  if (existing.isInput) return block("it is the job's input; choose an out outside the inputs");
  if (output.kind === 'folder') return existing.kind === 'folder' ? { action: 'merge' } : block('it is not a folder');
  if (existing.kind !== 'file') return block('it is not a regular file');
  const inputs = inputsExtendedBy(existing.path, rules);
  // A file that is named after an input, or is read-only, may be the owner's own file and not an earlier output.
  const isProtected = inputs.length > 0 || isReadOnly(existing);
  // A rename needs no right to the file, so `replace = true` would destroy another user's file without a copy.
  const isForbidden = rules.replace === true && existing.isWriteDenied && !isReadOnly(existing);
  // An existing file with the same bytes as the output is kept if it is protected, because it may be an empty log that
  // a database has open. Otherwise it is replaced, so that `make` sees a new modification time, unless the task has
  // `replace = false`.
  if (existing.hasSameBytes)
    return { action: isProtected || isForbidden || rules.replace === false ? 'keep' : 'replace' };
  const database = inputs.find((input) => COMPANION_SUFFIXES.includes(existing.path.slice(input.length)));
  if (database !== undefined)
    return block(
      `it may belong to the input ${database}; declare it as an input too, remove it if it is an earlier output, or choose another out`,
    );
  if (isReadOnly(existing) && !isReadOnly(output))
    return block('it is read-only; make it writable, remove it, or choose another out');
  if (isForbidden) return block("the host's user may not write it; make it writable, remove it, or choose another out");
  if (rules.replace === false) return block('the task has replace = false; remove the file, or choose another out');
  if (rules.replace === true) return { action: 'replace' };
  return { action: isProtected ? 'backUp' : 'replaceAndWarn' };
}

/**
 * Returns the mode of an output that its program has given the mode `own`, in place of a file with the mode `replaced`.
 * The output keeps its own executable bit, and gives nothing to a group or to others whom its program has shut out.
 */
export function replacingMode(own: number, replaced: number): number {
  const allowed = (own & 0o070) === 0 ? 0o700 : (own & 0o007) === 0 ? 0o770 : 0o777;
  const mode = (own & 0o100) === 0 ? replaced & 0o666 : replaced | ((replaced & 0o444) >> 2);
  return mode & allowed;
}

/**
 * Lists the inputs that the file at `path` is named after, such as `a.txt` for `a.txt.gz`. An input whose path is
 * shorter than `out` does not count, because with `out=a.txt.gz` the user has named that file on purpose.
 */
function inputsExtendedBy(path: string, { out, inputPaths }: ReplaceRules): string[] {
  const starts = Array.from({ length: path.length - out.length }, (_, more) => path.slice(0, out.length + more));
  return starts.filter((start) => inputPaths.has(start));
}

function isReadOnly({ mode }: { readonly mode: number }): boolean {
  return (mode & 0o222) === 0;
}

function block(reason: string): ReplaceDecision {
  return { action: 'block', reason };
}
