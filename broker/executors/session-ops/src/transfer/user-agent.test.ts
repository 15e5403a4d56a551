import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { parseStoreEntry } from '@reelhost/daemon/net/store-rule';
import { expect, it, onTestFinished } from 'vitest';
import { createTransport } from './transport.js';

it('names reelhost to a store', async () => {
  const { version } = JSON.parse(readFileSync(new URL('../../package.json', import.meta.url), 'utf8'));
  const server = createServer((_request, response) => response.end()).listen(0, '127.0.0.1');
  onTestFinished(() => void server.close().closeAllConnections());
  await once(server, 'listening');
  const url = new URL(`http://127.0.0.1:${server.address().port}/`);
  const asked = once(server, 'request');
  const transport = createTransport({ variables: {}, allowStores: [parseStoreEntry(url.origin)] });
  onTestFinished(() => transport.close());
  await once(transport.request(url, { headers: { accept: 'x' } }).end(), 'response');
  expect((await asked)[0].headers).toMatchObject({ 'user-agent': `reelhost/${version}`, accept: 'x' });
});
