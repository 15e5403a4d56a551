import { basename, dirname, join } from 'node:path';

/**
 * Defines how a broker learns the default socket. That socket is in `XDG_RUNTIME_DIR`, which the last logout removes,
 * so `up` gives its broker a persistent socket, and names the default one in this variable. See
 * docs/adr/0028-a-lasting-socket.md.
 */
export const LOGIN_SOCKET_VARIABLE = 'REELHOST_LOGIN_SOCKET';

/** An executor's socket has the same name beside the default socket and beside the persistent one. */
export function socketBeside(main: string, socket: string): string {
  return join(dirname(main), basename(socket));
}
