/** Decides what happens to a file that is in the place of an output. It is pure. docs/reference/task-sandbox.md, Existing files. */

export interface ExistingFile {
  /** Its folder has no link. */
  readonly path: string;
  readonly kind: 'file' | 'folder' | 'link' | 'special';
  readonly mode: number;
  readonly isInput: boolean;
  readonly hasSameBytes: boolean;
}

export interface ReplaceRules {
  /** Its folder has no link. */
  readonly out: string;
  readonly inputPaths: ReadonlySet<string>;
  /** The task's key. */
  readonly replace: boolean | undefined;
}

export type Fate =
  | { readonly action: 'merge' | 'keep' | 'replace' | 'replaceAndWarn' }
  | { readonly action: 'block'; readonly reason: string };

export function fateOf(existing: ExistingFile, output: 'file' | 'folder', rules: ReplaceRules): Fate {
  if (existing.kind === 'link') return block('it is a link');
  // After a crash the job would run again, on its own output.
  if (existing.isInput) return block("it is the job's input; choose an out outside the inputs");
  if (output === 'folder') return existing.kind === 'folder' ? { action: 'merge' } : block('it is not a folder');
  if (existing.kind !== 'file') return block('it is not a regular file');
  const protection = protectionOf(existing, rules);
  // A database may have its empty log open, so a protected file keeps its inode. Others get the new time, for `make`.
  if (existing.hasSameBytes) return { action: protection === undefined ? 'replace' : 'keep' };
  if (protection !== undefined) return block(protection);
  return { action: rules.replace === true ? 'replace' : 'replaceAndWarn' };
}

/** The mode of an output, without the rights that the replaced file denied to its group and to others. */
export function narrowedMode(mode: number, replaced: number, isSameGroup: boolean): number {
  // With another group, any user may change from one of the two classes to the other.
  const rights = isSameGroup ? replaced & 0o077 : ((replaced >> 3) & replaced & 0o7) * 0o011;
  const executeForReaders = (rights & 0o044) >> 2;
  return mode & (0o700 | rights | executeForReaders);
}

function protectionOf({ path, mode }: ExistingFile, { out, inputPaths, replace }: ReplaceRules): string | undefined {
  for (let length = out.length; length < path.length; length += 1) {
    const input = path.slice(0, length);
    if (inputPaths.has(input))
      return `it may belong to the input ${input}; declare it as an input too, remove it if it is an earlier output, or choose another out`;
  }
  if ((mode & 0o222) === 0) return 'it is read-only; make it writable, remove it, or choose another out';
  return replace === false ? 'the task has replace = false; remove the file, or choose another out' : undefined;
}

function block(reason: string): Fate {
  return { action: 'block', reason };
}
