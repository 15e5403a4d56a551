/**
 * A second door to the gateway's APIs: a Unix socket in its state folder. Only the owner can open it, so it needs no
 * token, no address and no certificate. Each gateway of a folder has its own, named after its process. If a
 * gateway in another container has that number, it takes the next one.
 */
import { once } from 'node:events';
import { rmSync } from 'node:fs';
import { createServer, type RequestListener, type Server } from 'node:http';
import { connect } from 'node:net';
import { gatewaySocketOf, gatewaySocketsIn } from '@reelhost/daemon/gateway-sockets';

/** Listens there, and removes the sockets of gateways that were killed. @throws Error when the path is too long */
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

/** A process id does not tell, because the gateway may run in another container. */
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
  // The file is made at once, and with the right mode: a chmod would come too late.
  const before = process.umask(0o177);
  try {
    server.listen(path);
  } finally {
    process.umask(before);
  }
  await once(server, 'listening');
  return server;
}
