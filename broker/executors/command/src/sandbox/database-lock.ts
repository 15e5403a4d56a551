/**
 * Takes the shared lock that each connection holds on a SQLite database in WAL mode. It delays neither a writer nor a
 * checkpoint, but it keeps the last connection from deleting the log. Node has no `fcntl`, so a fixed Perl script locks
 * a descriptor of this process.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import type { FileHandle } from 'node:fs/promises';
import { systemProgram } from '@reelhost/daemon/platform/system-folders';
import { readAt } from '../files/sqlite-files.js';

/** The byte of the header that is 2 in WAL mode. In any other mode, the lock would block writers. */
const WRITE_VERSION_AT = 18;
const SHARED_BYTES = { first: 0x4000_0002, count: 510 } as const;
/** A lock of this kind belongs to the open file, so it outlives Perl. */
const F_OFD_SETLKW = 38;
/** Waits for a connection that is closing, but not for a program that keeps the database to itself. */
const SCRIPT = `use Fcntl; alarm 2;
fcntl(STDIN, ${F_OFD_SETLKW}, $_ = pack('s s x4 q q x8', F_RDLCK, 0, ${SHARED_BYTES.first}, ${SHARED_BYTES.count}))`;

/** The lock lasts until `database` is closed. There is none without Perl, or on a file system without locks. */
export async function holdLog(database: FileHandle): Promise<void> {
  const perl = systemProgram('perl');
  if (perl === undefined || (await readAt(database, WRITE_VERSION_AT, 1))[0] !== 2) return;
  await once(spawn(perl, ['-e', SCRIPT], { cwd: '/', env: {}, stdio: [database.fd, 'ignore', 'ignore'] }), 'exit');
}
