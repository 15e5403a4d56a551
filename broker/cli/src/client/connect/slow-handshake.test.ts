import { createServer } from 'node:http';
import { listenBehindSlowHandshake, Scope } from '@reelhost/fixtures/harness';
import { afterEach, expect, it } from 'vitest';
import { callGateway } from './gateway-call.js';

const scope = new Scope();
afterEach(() => scope.close());

it('calls a gateway whose only usable address has a slow handshake', async () => {
  const server = createServer((_, response) => response.end('"hello"'));
  const url = new URL(`http://${await listenBehindSlowHandshake(scope, server)}`);
  expect(await callGateway(url, 'GET', {})).toMatchObject({ said: 'hello' });
});
