/**
 * Recognizes a SQLite database and the companions that SQLite keeps beside it: the write-ahead log, its index, and the
 * rollback journal. It only reads, and follows no link. The formats are in https://www.sqlite.org/fileformat2.html.
 */
import { constants, type FileHandle, lstat, open } from 'node:fs/promises';
import { throwIfDiskError } from '@reelhost/daemon/fs/disk-errors';

const HEADER = 'SQLite format 3\0';
const SUFFIXES = ['-wal', '-shm', '-journal'] as const;

export interface Companion {
  readonly path: string;
  readonly suffix: (typeof SUFFIXES)[number];
}

/**
 * Lists the companions that are regular files. The list is empty for any other file than a database, so that a job on
 * `notes` gets no access to `notes-journal`.
 * @param real a real path, because SQLite names the companions after the target of a link
 */
export async function companionsOf(real: string): Promise<Companion[]> {
  const candidates = SUFFIXES.map((suffix) => ({ path: real + suffix, suffix }));
  const stats = await Promise.all(candidates.map(({ path }) => lstat(path).catch(throwIfDiskError)));
  const found = candidates.filter((_, at) => stats[at]?.isFile() === true);
  return found.length > 0 && (await isDatabase(real)) ? found : [];
}

/** Whether the file begins with SQLite's header. False if this user cannot read it. */
export async function isDatabase(real: string): Promise<boolean> {
  const head = await withFile(real, (file) => readAt(file, 0, HEADER.length)).catch(throwIfDiskError);
  return head?.toString('latin1') === HEADER;
}

/** Opens the file for `use`. The open does not block, because a FIFO may have replaced the file. */
export async function withFile<Result>(real: string, use: (file: FileHandle) => Promise<Result>): Promise<Result> {
  const file = await open(real, constants.O_RDONLY | constants.O_NONBLOCK | constants.O_NOFOLLOW);
  return await use(file).finally(() => file.close());
}

/** Returns fewer than `length` bytes if the file ends earlier. */
export async function readAt(file: FileHandle, position: number, length: number): Promise<Buffer> {
  const { buffer, bytesRead } = await file.read(Buffer.alloc(length), 0, length, position);
  return buffer.subarray(0, bytesRead);
}
