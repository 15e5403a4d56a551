/**
 * A second door to the gateway's APIs: a Unix socket in its state folder. Only the owner can open it, so it needs no
 * token, no address and no certificate. Each gateway of a folder has its own, named after its process.
 */
import { once } from 'node:events';
import { rmSync } from 'node:fs';
import { createServer, type RequestListener, type Server } from 'node:http';
import { gatewaySocketOf, gatewaySocketsIn } from '@reelhost/daemon/gateway-sockets';
import { isProcessAlive } from '@reelhost/daemon/processes';

/** Listens there, and removes the sockets of gateways that were killed. @throws Error when the path is too long */
export async function listenForOwner(stateDir: string, answer: RequestListener): Promise<Server> {
  const path = gatewaySocketOf(stateDir, process.pid);
  for (const old of gatewaySocketsIn(stateDir)) {
    if (old.pid === process.pid || !isProcessAlive(old.pid)) rmSync(old.path, { force: true });
  }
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
