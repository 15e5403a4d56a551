/**
 * Opens loopback listeners that a sandbox with a closed network must not reach. They record the protocol of whatever
 * arrives, and never reply.
 */
import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { type AddressInfo, createServer, type Socket } from 'node:net';

/** A TCP and a UDP listener on 127.0.0.1. `tcp` and `udp` are their ports. */
export interface LoopbackTrap {
  tcp: number;
  udp: number;
  /**
   * Returns the protocols by which anything has arrived since the trap was opened. It first waits for traffic that was
   * sent before the call.
   */
  reached(): Promise<('tcp' | 'udp')[]>;
  close(): Promise<void>;
}

/** Opens both listeners. @throws the system's error when this computer has no loopback address. */
export async function openLoopbackTrap(): Promise<LoopbackTrap> {
  const ways = new Set<'tcp' | 'udp'>();
  const visitors = new Set<Socket>();
  const server = createServer((socket) => {
    ways.add('tcp');
    visitors.add(socket);
    socket.on('error', () => undefined);
    socket.resume();
  });
  const datagrams = createSocket('udp4');
  let markers = 0;
  datagrams.on('message', (message) => {
    if (message.toString('latin1').startsWith(MARKER)) datagrams.emit(message.toString('latin1'));
    else ways.add('udp');
  });
  server.listen(0, '127.0.0.1');
  datagrams.bind(0, '127.0.0.1');
  await Promise.all([once(server, 'listening'), once(datagrams, 'listening')]);
  const tcp = (server.address() as AddressInfo).port;
  const udp = datagrams.address().port;
  return {
    tcp,
    udp,
    async reached() {
      // Wait for earlier traffic by sending a marker datagram, which arrives after all earlier datagrams. Earlier TCP
      // connections are accepted by the end of the event loop's turn in which the marker arrives.
      markers += 1;
      await new Promise((resolve) => {
        datagrams.once(`${MARKER}${markers}`, resolve);
        // If loopback is down, the marker cannot be sent, and no other datagram is on its way either.
        datagrams.send(`${MARKER}${markers}`, udp, '127.0.0.1', (error) => error && resolve(undefined));
      });
      await new Promise((resolve) => setImmediate(resolve));
      return [...ways].sort();
    },
    async close() {
      for (const socket of visitors) socket.destroy();
      await Promise.all([
        new Promise((resolve) => server.close(resolve)),
        new Promise<void>((resolve) => datagrams.close(resolve)),
      ]);
    },
  };
}

const MARKER = 'reelhost-mark-';
