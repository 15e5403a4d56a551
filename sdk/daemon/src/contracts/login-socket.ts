import { basename, dirname, join } from 'node:path';

/**
 * The default socket lies in `XDG_RUNTIME_DIR`, which the last logout removes. So `up` gives its broker a lasting socket,
 * and names the default one in this variable. docs/adr/0028-a-lasting-socket.md
 */
export const LOGIN_SOCKET_VARIABLE = 'REELHOST_LOGIN_SOCKET';

/** An executor's socket has the same name beside the default socket and beside the lasting one. */
export function socketBeside(main: string, socket: string): string {
  return join(dirname(main), basename(socket));
}
