import { basename, dirname, join } from 'node:path';

/**
 * The environment variable in which `up` tells its broker the path of the default socket. That socket is in
 * `XDG_RUNTIME_DIR`, which the user's last logout removes, so the broker's main socket is a persistent one elsewhere.
 * See docs/adr/0028-a-lasting-socket.md.
 */
export const LOGIN_SOCKET_VARIABLE = 'REELHOST_LOGIN_SOCKET';

/**
 * Returns the path that has the file name of `socket`, in the folder of `main`. It maps a socket's path between the
 * folder of the default socket and that of the persistent one.
 */
export function socketBeside(main: string, socket: string): string {
  return join(dirname(main), basename(socket));
}
