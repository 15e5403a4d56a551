/**
 * Defines the interface through which the validator inspects the session directory. Apart from its arguments, the
 * validator reads nothing else. An implementation must be synchronous, and must never follow a symbolic link.
 */

/**
 * The entry at a session path. `symlink`: the path leads through a symbolic link, at `at`. `other`: a FIFO, socket or
 * device. `links`: the number of hard links. `id`: device and inode, the same under every name of the file.
 */
export type FileFacts =
  | { kind: 'absent' }
  | { kind: 'file'; bytes: number; id: string; links: number }
  | { kind: 'directory'; id: string }
  | { kind: 'symlink'; at: string }
  | { kind: 'other' };

/** The beginning of a file: one character per byte (0-255), and whether that is all of it. */
export type FileHead = { bytes: string; whole: boolean };

/**
 * Read-only access to the session directory. Paths are relative, `/`-separated, and without `.`, `..` or empty parts;
 * `''` is the directory itself.
 */
export interface SessionFiles {
  facts(path: string): FileFacts;
  /** The first `maxBytes` of a regular file; undefined when it cannot be read. */
  head(path: string, maxBytes: number): FileHead | undefined;
  /** Names in a directory, without `.` and `..`; empty when it cannot be read. */
  names(directory: string): string[];
  /** True if `names` never gives a link or a special file, which saves the validator a check of each file in a folder. */
  readonly listsOnlyPlainFiles?: boolean;
}
