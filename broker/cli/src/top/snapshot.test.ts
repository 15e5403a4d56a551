import { once } from 'node:events';
import { chmodSync } from 'node:fs';
import { connect, createServer } from 'node:net';
import { join } from 'node:path';
import { BrokerHome, Scope } from '@reelhost/fixtures/harness';
import { afterEach, expect, it } from 'vitest';
import { SnapshotReader } from './snapshot.js';

const scope = new Scope();
afterEach(() => scope.close());

it('reads a host whose broker ends with an unread hello, between the status and the lists', async () => {
  const home = scope.use(new BrokerHome());
  await home.start();
  let connections = 0;
  const proxy = createServer({ pauseOnConnect: true }, (peer) => {
    // Closing with unread bytes resets the connection.
    if (++connections > 1) return void setTimeout(() => peer.destroy(), 100);
    const broker = connect(home.socket);
    for (const socket of [peer, broker]) socket.on('error', () => undefined);
    peer.pipe(broker).pipe(peer);
  });
  const socket = join(home.directory, 'proxy.sock');
  await once(proxy.listen(socket), 'listening');
  scope.defer('proxy', async () => void (await once(proxy.close(), 'close')));
  chmodSync(socket, 0o600);

  const snapshot = await new SnapshotReader({ socket, stateDir: home.stateDir }).read({ waiting: 10 });
  expect(snapshot).toMatchObject({ running: [], waiting: [] });
});
