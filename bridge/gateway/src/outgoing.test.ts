import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { expect, it, onTestFinished } from 'vitest';
import { send } from './outgoing.js';

it('sends the reelhost user agent to stores and other gateways', async () => {
  const { version } = JSON.parse(readFileSync(new URL('../package.json', import.meta.url), 'utf8'));
  const server = createServer((_request, response) => response.end()).listen(0, '127.0.0.1');
  onTestFinished(() => void server.close().closeAllConnections());
  await once(server, 'listening');
  const url = new URL(`http://127.0.0.1:${server.address().port}/`);
  const asked = once(server, 'request');
  await send(url, { headers: new Headers({ accept: 'x' }) });
  expect((await asked)[0].headers).toMatchObject({ 'user-agent': `reelhost/${version}`, accept: 'x' });
});
