/**
 * After a logout, a host also listens where discovery then leads. It only borrows that path: a broker that has no other
 * one takes it over. A file beside the socket tells it from the socket of a Tay server. docs/adr/0028-a-lasting-socket.md
 */
import { lstatSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { OWNER_SOCKET_SUFFIX } from '@reelhost/protocol/internal';

export function markSocketBorrowed(socket: string): void {
  writeFileSync(`${socket}.borrowed`, identityOf(socket), { mode: 0o600 });
}

/** False for another user's socket. */
export function isSocketBorrowed(socket: string): boolean {
  try {
    return readFileSync(`${socket}.borrowed`, 'utf8') === identityOf(socket);
  } catch {
    return false;
  }
}

/** Frees the path if it is borrowed. The other host keeps its open connections. */
export function reclaimSocket(socket: string): void {
  if (!isSocketBorrowed(socket)) return;
  // A host borrows no path that has a lock file.
  writeFileSync(`${socket}.lock`, '', { flag: 'a', mode: 0o600 });
  // The mark goes last, so that a command which waits for the new host never connects to the other one.
  for (const ending of [OWNER_SOCKET_SUFFIX, '', '.borrowed']) rmSync(socket + ending, { force: true });
}

function identityOf(socket: string): string {
  const { ino, mtimeNs } = lstatSync(socket, { bigint: true });
  return `${ino} ${mtimeNs}`;
}
