import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { createServer as createHttpServer } from 'node:http';
import { createServer, getDefaultAutoSelectFamilyAttemptTimeout } from 'node:net';
import { promisify } from 'node:util';
import { listenBehindSlowHandshake, Scope } from '@reelhost/fixtures/harness';
import { expect, it, onTestFinished } from 'vitest';
import { send } from './trust.js';

it('fails the first request of a process when the port accepts and closes at once', async () => {
  const server = createServer((socket) =>
    socket
      .on('error', () => undefined)
      .resume()
      .end(),
  ).listen(0, '127.0.0.1');
  onTestFinished(() => void server.close());
  await once(server, 'listening');
  const program = `import { send } from '${new URL('../../dist/net/trust.js', import.meta.url)}';
    await send('http://127.0.0.1:${server.address().port}/', {}).catch((error) => console.log(error.message));`;
  const { stdout } = await promisify(execFile)(process.execPath, ['--input-type=module', '-e', program]);
  expect(stdout).toBe('fetch failed\n');
});

it("one request survives a slow handshake, with the process's defaults, and a failure names each address", async () => {
  const scope = new Scope();
  onTestFinished(() => scope.close());
  const server = createHttpServer((request, response) => request.pipe(response.setHeader('connection', 'close')));
  const url = `http://${await listenBehindSlowHandshake(scope, server)}/`;
  expect(await (await send(url, { method: 'POST', body: 'job' })).text()).toBe('job');
  expect(getDefaultAutoSelectFamilyAttemptTimeout()).toBeLessThanOrEqual(500);
  server.close();
  await expect(send(url, {})).rejects.toThrow(/ECONNREFUSED 127\.0\.0\.1.*::1/);
});
