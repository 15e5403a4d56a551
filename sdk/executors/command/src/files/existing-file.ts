/** Decides what happens to a file that is in the place of an output. It is pure. docs/reference/task-sandbox.md, Existing files. */
import { isBackup } from '@reelhost/daemon/internal';

export interface ExistingFile {
  /** Its folder has no link. */
  readonly path: string;
  readonly kind: 'file' | 'folder' | 'link' | 'special';
  readonly mode: number;
  readonly isInput: boolean;
  readonly hasSameBytes: boolean;
}

export interface NewOutput {
  readonly kind: 'file' | 'folder';
  readonly mode: number;
}

export interface ReplaceRules {
  /** Its folder has no link. */
  readonly out: string;
  readonly inputPaths: ReadonlySet<string>;
  /** The task's key. */
  readonly replace: boolean | undefined;
}

export type Fate =
  | { readonly action: 'merge' | 'keep' | 'replace' | 'replaceAndWarn' | 'backUp' }
  | { readonly action: 'block'; readonly reason: string };

/** What SQLite and DuckDB add to a database's path. A backup would not do: a database loses rows when its log moves. */
export const COMPANION_ENDINGS: readonly string[] = ['-wal', '-shm', '-journal', '.wal'];

export function fateOf(existing: ExistingFile, output: NewOutput, rules: ReplaceRules): Fate {
  if (existing.kind === 'link') return block('it is a link');
  // After a crash the job would run again, on its own output.
  if (existing.isInput) return block("it is the job's input; choose an out outside the inputs");
  if (output.kind === 'folder') return existing.kind === 'folder' ? { action: 'merge' } : block('it is not a folder');
  if (existing.kind !== 'file') return block('it is not a regular file');
  const inputs = inputsExtendedBy(existing.path, rules);
  // It may be the owner's own file as well as an earlier output.
  const isProtected = inputs.length > 0 || isReadOnly(existing);
  // A database may have its empty log open, so a protected file keeps its inode. Others get the new time, for `make`.
  if (existing.hasSameBytes) return { action: isProtected || rules.replace === false ? 'keep' : 'replace' };
  const database = inputs.find((input) => COMPANION_ENDINGS.includes(existing.path.slice(input.length)));
  if (database !== undefined)
    return block(
      `it may belong to the input ${database}; declare it as an input too, remove it if it is an earlier output, or choose another out`,
    );
  if (isReadOnly(existing) && !isReadOnly(output))
    return block('it is read-only; make it writable, remove it, or choose another out');
  if (rules.replace === false) return block('the task has replace = false; remove the file, or choose another out');
  if (rules.replace === true) return { action: 'replace' };
  return { action: isProtected || isBackup(existing.path) ? 'backUp' : 'replaceAndWarn' };
}

/** The start of an output's name that comes from an input or from `out`. If none does, it is the whole name. */
export function stemOf(path: string, rules: ReplaceRules): string {
  const nameAt = path.lastIndexOf('/') + 1;
  return (inputsExtendedBy(path, rules).at(-1) ?? rules.out).slice(nameAt) || path.slice(nameAt);
}

/**
 * The mode of an output, without the rights that the replaced file denied to its group and to others.
 * Only modes count. With a POSIX ACL, the group bits are its mask, and the output inherits the default ACL of its
 * folder.
 */
export function narrowedMode(mode: number, replaced: number, isSameGroup: boolean): number {
  // With another group, any user may change from one of the two classes to the other.
  const rights = isSameGroup ? replaced & 0o077 : ((replaced >> 3) & replaced & 0o7) * 0o011;
  const executeForReaders = (rights & 0o044) >> 2;
  return mode & (0o700 | rights | executeForReaders);
}

/** An `out` that is longer than an input's path names the file on purpose, so that input does not count. */
function inputsExtendedBy(path: string, { out, inputPaths }: ReplaceRules): string[] {
  const starts = Array.from({ length: path.length - out.length }, (_, more) => path.slice(0, out.length + more));
  return starts.filter((start) => inputPaths.has(start));
}

function isReadOnly({ mode }: { readonly mode: number }): boolean {
  return (mode & 0o222) === 0;
}

function block(reason: string): Fate {
  return { action: 'block', reason };
}
