/**
 * Refuses to send a SQLite database without a log that it needs, because the task would succeed on other rows than the
 * database has. The sender decides this alone, so it holds for a runner of any release.
 */
import type { FileHandle } from 'node:fs/promises';
import { shellWord } from '@reelhost/protocol/internal';
import { TaskError } from '@reelhost/sdk';
import { type FoundInputs, readError } from '../files/input-scan.js';
import { type Companion, companionsOf, readAt, withFile } from '../files/sqlite-files.js';

/** The layout of a write-ahead log, in bytes. A frame is a header and one page of the database. */
const WAL = { header: 32, pageSizeAt: 8, saltAt: 16, frameHeader: 24, frameSaltAt: 8, salt: 8 } as const;
const MAX_PAGE_BYTES = 65_536;

/** Checks the files that a job names or reaches by a link. A folder's other files travel with their logs anyway. */
export async function requireSentLogs({ files, named }: FoundInputs): Promise<void> {
  const reals = new Set(files.map(({ real }) => real));
  const namedReals = new Set(named.map(({ real }) => real));
  const realAt = new Map(files.map(({ path, real }) => [path, real]));
  for (const { path, real } of files) {
    if (namedReals.has(real) || reals.has(`${real}-wal`) || reals.has(`${real}-journal`))
      await requireNoLog(real, ({ path: log, suffix }) => realAt.get(path + suffix) === log);
  }
}

/**
 * @param real the real path of an input file
 * @param isSent whether a companion arrives beside the file
 * @throws TaskError `invalid_args`, `file_error`
 */
export async function requireNoLog(real: string, isSent?: (companion: Companion) => boolean): Promise<void> {
  for (const companion of await companionsOf(real)) {
    const { path, suffix } = companion;
    if (suffix === '-shm' || isSent?.(companion) === true) continue;
    const isNeeded = await withFile(path, (log) =>
      suffix === '-wal' ? withFile(real, (database) => hasNewerPages(log, database)) : isJournalInUse(log),
    ).catch((error: NodeJS.ErrnoException) => {
      // The database's last user has just closed it.
      if (error.code !== 'ENOENT') throw readError(path, error);
    });
    if (isNeeded !== true) continue;
    const problem = suffix === '-wal' ? `has changes that are only in ${path}` : `has an unfinished write in ${path}`;
    const merge = `sqlite3 ${shellWord(real)} 'PRAGMA wal_checkpoint'`;
    throw new TaskError(
      'invalid_args',
      `the database ${real} ${problem}, which is not sent with it; run ${merge} first, or declare that file as an input`,
    );
  }
}

/** SQLite fills in a journal's first byte before it writes to the database, and clears or deletes it at the commit. */
async function isJournalInUse(journal: FileHandle): Promise<boolean> {
  return ((await readAt(journal, 0, 1))[0] ?? 0) !== 0;
}

/**
 * Whether the log's latest version of any page differs from the database. A log keeps its frames after a checkpoint, so
 * its size does not say this. The frames of an unfinished transaction count too, which errs on the safe side.
 */
async function hasNewerPages(log: FileHandle, database: FileHandle): Promise<boolean> {
  const header = await readAt(log, 0, WAL.header);
  const pageBytes = header.length < WAL.header ? 0 : header.readUInt32BE(WAL.pageSizeAt);
  // SQLite ignores a log without a valid header.
  if (pageBytes === 0 || pageBytes > MAX_PAGE_BYTES) return false;
  const salt = header.subarray(WAL.saltAt, WAL.saltAt + WAL.salt);
  const latest = new Map<number, number>();
  let pages = Number.POSITIVE_INFINITY;
  for (let at = WAL.header; ; at += WAL.frameHeader + pageBytes) {
    const frame = await readAt(log, at, WAL.frameHeader);
    // A frame with another salt is left from before the log was restarted.
    if (!frame.subarray(WAL.frameSaltAt, WAL.frameSaltAt + WAL.salt).equals(salt)) break;
    latest.set(frame.readUInt32BE(0), at + WAL.frameHeader);
    // The last frame of a transaction has the database's new length, which a vacuum may have reduced.
    pages = frame.readUInt32BE(4) || pages;
  }
  for (const [page, at] of latest) {
    if (page === 0 || page > pages) continue;
    const stored = await readAt(database, (page - 1) * pageBytes, pageBytes);
    if (!stored.equals(await readAt(log, at, pageBytes))) return true;
  }
  return false;
}
