/**
 * The files of a session, as the ops `stage`, `publish`, `read`, `stat` and `close` need them, and no more. These ops
 * know no folder: the files may as well lie in a volume of a container engine. The folder on the host is in
 * folder-files.ts. All paths come from outside and are refused with `invalid_path`.
 */

/** What ops do with the files of one session. */
export interface SessionFiles {
  /** A folder exists and has 0 bytes. */
  look(path: unknown): Promise<{ exists: boolean; bytes: number }>;
  /** An existing file. */
  source(path: unknown): Promise<SourceFile>;
  /** A file that will be written, with the folders above it. */
  target(path: unknown): Promise<TargetFile>;
  /** Bytes that still fit: into the session's quota, and on its disk at this moment, as `hostRoom` counts them. */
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
  /** Size of the older one, else 0. */
  readonly bytes: number;
  /** Begins a new file. It gets its name when it is complete. */
  create(): Promise<IncomingFile>;
  /** Like `create`, as a reflink of the first `bytes` of a file on the host. Undefined if the file system has none. */
  clone?(path: string, bytes: number): Promise<(IncomingFile & Pick<OutgoingFile, 'read'>) | undefined>;
  /** Begins a pin, see pins.ts. Only where the executor's programs cannot alter one. */
  pin?(): Promise<NewPin>;
}

/** A pin that has no name in the session yet. One that gets none is removed at the end of the op. */
export interface NewPin {
  /** Where its file belongs. Temporary files may begin with this path too. */
  readonly path: string;
  /** Begins that file. Its `finish` includes the pin's. */
  create(): Promise<IncomingFile>;
  /** Flushes the file, and gives it the target's name. */
  finish(): Promise<void>;
}

/** An open file that is read. */
export interface OutgoingFile {
  readonly bytes: number;
  read(memory: Buffer, offset: number, length: number, position: number): Promise<{ bytesRead: number }>;
  /** False when it was written to since it was opened. */
  isUnchanged(): Promise<boolean>;
  close(): Promise<void>;
}

/** An open file that is written. */
export interface IncomingFile {
  writev(pieces: readonly Buffer[], position: number): Promise<{ bytesWritten: number }>;
  /** Sends what it has so far to the disk. */
  flush?(): Promise<void>;
  /** Gives the complete file its name. `flush`: not before its content is on the disk. */
  finish(options?: { flush: true }): Promise<void>;
  /** Closes it. One that is not finished disappears. */
  close(): Promise<void>;
}
