import { once } from 'node:events';
import { createServer } from 'node:http';
import { expect, onTestFinished, test } from 'vitest';
import { checkModelServer } from './model-check.js';

/** Like llama.cpp, it lists its models to anybody. Like Ollama, it lists the newest first. */
async function check(key, unload) {
  const data = [
    { id: 'hf.co/a/b', owned_by: 'a' },
    { id: 'small', owned_by: 'library' },
  ];
  const server = createServer(({ method, headers }, response) => {
    if (method === 'GET') response.end(JSON.stringify({ data }));
    else response.writeHead(headers.authorization === 'Bearer A' ? 400 : 401).end();
  }).listen(0, '127.0.0.1');
  onTestFinished(() => void server.close());
  await once(server, 'listening');
  const base = `http://127.0.0.1:${server.address().port}`;
  return await checkModelServer({ base, allowsRemote: false, apiKey: () => key, unload });
}

test.each([
  ['A', ['true'], 'pass', '(ollama) lists 2 models'],
  ['B', undefined, 'fail', 'it wants a valid API key (HTTP 401)'],
  [null, undefined, 'fail', 'it wants a valid API key (HTTP 401)'],
  ['A', ['no-such-program'], 'fail', 'there is no no-such-program on PATH'],
])('the check of the key %s and the unload command %j has the state %s', async (key, unload, state, message) => {
  expect(await check(key, unload)).toMatchObject({ state, message: expect.stringContaining(message) });
});

test('a server that rejects the key is running, so the fix names only the key', async () => {
  expect(await check('B')).toMatchObject({ fix: expect.stringMatching(/^api_key_file/) });
});
