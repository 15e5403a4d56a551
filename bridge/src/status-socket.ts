/**
 * Serves the socket on which a bridge confirms its status file. It reads nothing from its peers. If the socket cannot
 * be created, or is removed, the bridge refreshes the file instead.
 */
import { rmSync, statSync } from 'node:fs';
import { createServer } from 'node:net';

export interface StatusSocket {
  /** Whether a command would find this socket at its path. */
  isReachable(): boolean;
  close(): void;
}

/** Answers each connection with `ageMs()`. The caller must hold the bridge's lock, because an old socket is replaced. */
export function openStatusSocket(path: string | undefined, ageMs: () => number): StatusSocket {
  const server = createServer((peer) => {
    peer.on('error', () => undefined).end(`${Math.round(ageMs())}\n`, () => peer.destroy());
  });
  server.on('error', () => undefined).unref();
  if (path !== undefined) {
    // Set the mode through the umask, because the socket would be open to others until a later chmod.
    const before = process.umask(0o177);
    try {
      rmSync(path, { force: true });
      server.listen(path);
    } catch {
      // The old socket cannot be removed, so `isReachable` stays false.
    } finally {
      process.umask(before);
    }
  }
  const created = path && server.listening ? fingerprintOf(path) : undefined;
  return {
    isReachable: () => path !== undefined && created !== undefined && fingerprintOf(path) === created,
    close: () => void server.close(),
  };
}

/** Returns a string that changes if the file is replaced or written, or undefined if the file is missing or unreadable. */
export function fingerprintOf(path: string): string | undefined {
  try {
    const { ino, mtimeMs } = statSync(path);
    return `${ino} ${mtimeMs}`;
  } catch {
    return undefined;
  }
}
