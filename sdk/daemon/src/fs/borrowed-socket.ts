/**
 * Marks a socket path as borrowed. A logout removes the default socket, so the host then also listens at the fallback
 * path where clients look next. It only borrows that path: a broker that has no other path may take it over. A marker
 * file beside the socket distinguishes a borrowed socket from a Tay server's.
 * See docs/adr/0028-a-lasting-socket.md.
 */
import { lstatSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { OWNER_SOCKET_SUFFIX } from '@reelhost/protocol/internal';

export function markSocketBorrowed(socket: string): void {
  writeFileSync(`${socket}.borrowed`, identityOf(socket), { mode: 0o600 });
}

/** Whether the socket has a matching marker. It is false for another user's socket. */
export function isSocketBorrowed(socket: string): boolean {
  try {
    return readFileSync(`${socket}.borrowed`, 'utf8') === identityOf(socket);
  } catch {
    return false;
  }
}

/** Removes the socket at this path if a host has only borrowed it. That host keeps its open connections. */
export function reclaimSocket(socket: string): void {
  if (!isSocketBorrowed(socket)) return;
  // Create the lock file first, because a host borrows no path that has one.
  writeFileSync(`${socket}.lock`, '', { flag: 'a', mode: 0o600 });
  // Remove the marker last, so that a command which waits for the new host never connects to the borrowing host.
  for (const suffix of [OWNER_SOCKET_SUFFIX, '', '.borrowed']) rmSync(socket + suffix, { force: true });
}

function identityOf(socket: string): string {
  const { ino, mtimeNs } = lstatSync(socket, { bigint: true });
  return `${ino} ${mtimeNs}`;
}
