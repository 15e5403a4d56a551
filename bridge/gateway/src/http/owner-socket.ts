/**
 * Serves the gateway's APIs on a Unix socket in its state folder. Only the owner can open the socket, so it needs no
 * token or certificate. Gateways that share a state folder each have their own socket, named after their process id. If
 * a gateway in another container has the same process id, the next free number is used.
 */
import { once } from 'node:events';
import { rmSync } from 'node:fs';
import { createServer, type RequestListener, type Server } from 'node:http';
import { connect } from 'node:net';
import { gatewaySocketOf, gatewaySocketsIn } from '@reelhost/daemon/gateway/gateway-sockets';

/** Listens on the owner's socket, and removes the sockets of killed gateways. @throws Error if the path is too long */
export async function listenForOwner(stateDir: string, answer: RequestListener): Promise<Server> {
  for (const { path } of gatewaySocketsIn(stateDir)) if (await isAbandoned(path)) rmSync(path, { force: true });
  for (let number = process.pid; ; number++) {
    try {
      return await listen(gatewaySocketOf(stateDir, number), answer);
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'EADDRINUSE') throw error;
    }
  }
}

/**
 * Whether nothing listens on the socket. It tries to connect instead of checking the process id in the socket's name,
 * because the gateway may run in another container.
 */
async function isAbandoned(path: string): Promise<boolean> {
  const socket = connect(path);
  try {
    await once(socket, 'connect');
    return false;
  } catch (error) {
    return ['ECONNREFUSED', 'ENOTSOCK'].includes((error as NodeJS.ErrnoException).code ?? '');
  } finally {
    socket.destroy();
  }
}

async function listen(path: string, answer: RequestListener): Promise<Server> {
  const server = createServer(answer);
  // Set the mode through the umask, because the socket would be open to others until a later chmod.
  const before = process.umask(0o177);
  try {
    server.listen(path);
  } finally {
    process.umask(before);
  }
  await once(server, 'listening');
  return server;
}
