/** Creates two connected sockets. Node has no `socketpair(2)`, so they connect through a path in a private folder. */
import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { connect, createServer, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

/**
 * The maximum length of the temporary folder's path, above which `/tmp` is used instead. It leaves space for the
 * socket's name, because a socket's path has at most 103 bytes on macOS.
 */
const MAX_TMPDIR_BYTES = 70;

export async function socketPair(): Promise<[Socket, Socket]> {
  const parent = Buffer.byteLength(tmpdir()) <= MAX_TMPDIR_BYTES ? tmpdir() : '/tmp';
  const folder = await mkdtemp(join(parent, 'reelhost-pipes-'));
  const path = join(folder, 'pair');
  const server = createServer();
  try {
    await once(server.listen(path), 'listening');
    const client = connect(path);
    const [[accepted]] = await Promise.all([once(server, 'connection'), once(client, 'connect')]);
    return [accepted as Socket, client];
  } finally {
    server.close();
    await rm(folder, { recursive: true, force: true });
  }
}
