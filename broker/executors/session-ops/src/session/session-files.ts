/**
 * Defines the interface through which the ops `stage`, `publish`, `read`, `stat` and `close` use a session's files. The
 * ops assume no folder, because the files may lie in a volume of a container engine. folder-files.ts implements it for
 * a folder on the host. All paths come from outside, and a bad one is rejected with `invalid_path`.
 */

/** What ops do with the files of one session. */
export interface SessionFiles {
  /** Inspects a path. A folder counts as existing, with 0 bytes. */
  look(path: unknown): Promise<{ exists: boolean; bytes: number }>;
  /** Returns an existing file for reading. */
  source(path: unknown): Promise<SourceFile>;
  /** Returns a file for writing, and creates the folders above it. */
  target(path: unknown): Promise<TargetFile>;
  /**
   * Returns the bytes left in the session's quota, and a function that returns the free disk space beyond the host's
   * reserve; see `hostRoom`.
   */
  room(): Promise<{ quotaBytes: number; diskBytes(wantedBytes?: number): Promise<number> }>;
  /** Removes everything. */
  clear(): Promise<void>;
}

/** A file that can be opened several times. */
export interface SourceFile {
  open(): Promise<OutgoingFile>;
}

/** A file that may replace an older one. */
export interface TargetFile {
  /** The size of the existing file, or 0. */
  readonly bytes: number;
  /** Creates a temporary file, which gets the target's name at `finish`. */
  create(): Promise<IncomingFile>;
  /**
   * Like `create`, but the new file is a reflink of the first `bytes` of the host's file at `path`. Resolves to
   * undefined if that fails, as on a file system without reflinks.
   */
  clone?(path: string, bytes: number): Promise<(IncomingFile & Pick<OutgoingFile, 'read'>) | undefined>;
  /** Prepares a pin for the target's path; see pins.ts. Present only if the executor's programs cannot alter a pin. */
  pin?(): Promise<NewPin>;
}

/** A pin that is not linked into the session yet. If it never is, it is removed at the end of the op. */
export interface NewPin {
  /** The path at which the pinned content is stored. The names of temporary files may begin with this path too. */
  readonly path: string;
  /**
   * Creates the file at `path` for writing. The returned file's `finish` also links the pin into the session, so the
   * pin's own `finish` need not be called.
   */
  create(): Promise<IncomingFile>;
  /** Flushes the file at `path`, and links it into the session under the target file's name. */
  finish(): Promise<void>;
}

/** An open file that is read. */
export interface OutgoingFile {
  readonly bytes: number;
  read(memory: Buffer, offset: number, length: number, position: number): Promise<{ bytesRead: number }>;
  /** Returns false if the file was written to since it was opened. */
  isUnchanged(): Promise<boolean>;
  close(): Promise<void>;
}

/** An open file that is written. */
export interface IncomingFile {
  writev(pieces: readonly Buffer[], position: number): Promise<{ bytesWritten: number }>;
  /** Flushes the bytes written so far to the disk. */
  flush?(): Promise<void>;
  /** Gives the complete file its name. With `flush`, its content is flushed to the disk first. */
  finish(options?: { flush: true }): Promise<void>;
  /** Closes the file, and removes it if it was not finished. */
  close(): Promise<void>;
}
