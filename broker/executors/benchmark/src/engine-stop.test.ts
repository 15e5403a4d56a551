/** Detecting a stop of the container engine from its events. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { Engine } from '@reelhost/containers/engine';
import { Scope } from '@reelhost/fixtures/harness';
import { afterEach, expect, it } from 'vitest';
import { watchEngineStop } from './engine-stop.js';

const scope = new Scope();
afterEach(() => scope.close());

/** Sends these events to a watcher, and leaves the connection open. */
async function watchEvents(...actions) {
  const path = join(await scope.tempDir('events'), 'engine.sock');
  const server = createServer().listen(path);
  scope.defer('engine', () => server.close().closeAllConnections());
  await once(server, 'listening');
  const stop = watchEngineStop(new Engine(path), 'demo', new AbortController().signal);
  const [request, response] = await once(server, 'request');
  const { event } = JSON.parse(new URL(request.url, 'http://engine').searchParams.get('filters'));
  for (const Action of actions) if (event.includes(Action)) response.write(`${JSON.stringify({ Action })}\n`);
  return { stop, response };
}

it('closes its connection when the container exits by itself, so that the engine can shut down', async () => {
  const { stop, response } = await watchEvents('die');
  await expect.poll(() => response.closed, { timeout: 10_000 }).toBe(true);
  expect(stop.wasSeen).toBe(false);
});

it('reports a stop if the engine kills the container and then closes the connection', async () => {
  const { stop, response } = await watchEvents('kill', 'die');
  // A `docker kill` causes the same events, so they alone must prove nothing.
  await sleep(200);
  expect([response.closed, stop.wasSeen]).toEqual([false, false]);
  response.end();
  await expect.poll(() => stop.wasSeen, { timeout: 10_000 }).toBe(true);
});
