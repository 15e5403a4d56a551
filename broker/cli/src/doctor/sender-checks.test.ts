import { writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { refusingPort, Scope } from '@reelhost/fixtures/harness';
import { afterEach, expect, test } from 'vitest';
import { checkConfig } from '../config/config.js';
import { checkSenders } from './sender-checks.js';

const SENDER_TOKEN = `rh-sender.abcdefghjkmnpqrs.${'x'.repeat(43)}`;
const refusing = await refusingPort();
const scope = new Scope();
afterEach(() => scope.close());

async function answering(status: number): Promise<number> {
  const server = createServer((_request, response) => response.writeHead(status).end());
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  scope.defer('server', () => void server.close());
  return (server.address() as AddressInfo).port;
}

async function stateOf(token: string | undefined, port: number) {
  const dir = await scope.tempDir('sender');
  const file = join(dir, 'config.toml');
  if (token !== undefined) writeFileSync(join(dir, 'token'), token);
  const text = `[[task]]\nname = "ocr"\ngateway = "http://127.0.0.1:${port}"\ntoken_file = "token"\n`;
  const config = checkConfig(text, { mode: 'user', config: file, stateDir: '/var/r', socket: '/run/r/tay.sock' });
  return (await checkSenders(config, file))[0].state;
}

test.each([
  ['is away', undefined, 'skip'],
  ['has no database', 503, 'skip'],
  ['lies behind a proxy that answers by itself', 502, 'skip'],
  ['refuses the token', 401, 'fail'],
])(
  'a gateway that %s fails a sender token, and the internal token only if it refuses it',
  async (_what, status, state) => {
    const port = status === undefined ? refusing : await answering(status);
    expect([await stateOf('internal', port), await stateOf(SENDER_TOKEN, port)]).toEqual([state, 'fail']);
  },
);

test('a token file that only the service can read is no failure', async () => {
  expect(await stateOf(undefined, refusing)).toBe('skip');
});
