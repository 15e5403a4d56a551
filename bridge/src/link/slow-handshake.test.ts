import { createServer } from 'node:http';
import { listenBehindSlowHandshake, Scope } from '@reelhost/fixtures/harness';
import { afterEach, expect, it } from 'vitest';
import { WebSocketServer } from 'ws';
import { SocketLink } from './socket-link.js';

const scope = new Scope();
afterEach(() => scope.close());

it('dials a gateway whose only usable address has a slow handshake', async () => {
  const server = createServer();
  new WebSocketServer({ server }).on('connection', (socket) => socket.close());
  const url = new URL(`ws://${await listenBehindSlowHandshake(scope, server)}`);
  const options = { url, ca: undefined, environment: {}, maxMessageBytes: 1 };
  expect(await new Promise((emit) => new SocketLink(options, emit).dial(1))).toMatchObject({ kind: 'linkUpgraded' });
});
