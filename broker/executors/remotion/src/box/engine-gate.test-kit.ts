/** Proxies a real engine's socket, so that a test can make the engine hang or become unavailable. */
import { rmSync } from 'node:fs';
import { connect, createServer, type Socket } from 'node:net';

/** Controls what happens to the proxied connections. */
export interface EngineGate {
  readonly path: string;
  /** Cuts all connections and refuses new ones. */
  goAway(): Promise<void>;
  /** Accepts connections but forwards nothing, even on those that are already open. */
  hang(): void;
  comeBack(): Promise<void>;
  close(): Promise<void>;
}

/** Listens at `path` and passes everything on to the engine's socket. */
export async function openGate(path: string, engine: string): Promise<EngineGate> {
  const sockets = new Set<Socket>();
  let isHanging = false;
  const server = createServer((client) => {
    const upstream = connect(engine);
    for (const [from, to] of [
      [client, upstream],
      [upstream, client],
    ] as const) {
      sockets.add(from);
      from
        .on('error', () => undefined)
        .on('close', () => {
          sockets.delete(from);
          to.destroy();
        });
      from.on('data', (data) => {
        if (!to.write(data)) from.pause();
      });
      to.on('drain', () => {
        if (!isHanging) from.resume();
      });
      from.on('end', () => to.end());
      if (isHanging) from.pause();
    }
  });
  const listen = (): Promise<void> => new Promise((resolve) => server.listen(path, resolve));
  const goAway = (): Promise<void> =>
    new Promise((resolve) => {
      server.close(() => resolve());
      for (const socket of sockets) socket.destroy();
      rmSync(path, { force: true });
    });
  await listen();
  return {
    path,
    goAway,
    hang() {
      isHanging = true;
      for (const socket of sockets) socket.pause();
    },
    async comeBack() {
      isHanging = false;
      for (const socket of sockets) socket.resume();
      if (!server.listening) await listen();
    },
    close: goAway,
  };
}
