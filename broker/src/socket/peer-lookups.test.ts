import { once } from 'node:events';
import { connect, createServer, Socket } from 'node:net';
import { join } from 'node:path';
import { requires, Scope } from '@reelhost/fixtures/harness';
import { afterEach, expect, test } from 'vitest';
import { PeerLookups } from './peer-lookups.js';
import { isNotOwner } from './sharing-watch.js';

const scope = new Scope();
afterEach(() => scope.close());

test.runIf(requires('linux'))('a lookup identifies the owner, and loses no early bytes', async () => {
  const path = join(await scope.tempDir('peer'), 's');
  const server = createServer({ pauseOnConnect: true }).listen(path);
  scope.defer('server', () => void server.close());
  await once(server, 'listening');
  connect(path).end('hello');
  const [socket] = await once(server, 'connection');
  expect(new PeerLookups({}).identify(socket, isNotOwner)).toEqual({ isForeign: false });
  expect(String(await once(socket.resume(), 'data'))).toBe('hello');
});

test('if the lookup fails, each peer is another user without an id', () => {
  const warnings = [];
  const lookups = new PeerLookups({ warn: (line) => warnings.push(line) });
  const peers = [new Socket(), new Socket()].map((socket) => lookups.identify(socket, isNotOwner));
  expect(peers).toEqual([{ isForeign: true }, { isForeign: true }]);
  expect(warnings).toEqual([{ event: 'peer.unidentified', reason: expect.stringContaining('EBADF') }]);
});

test('a failure that comes back after a good lookup is logged again', () => {
  const [answers, warnings] = [[{ problem: 'hidden' }, { uid: process.geteuid() }, { problem: 'hidden' }], []];
  const lookups = new PeerLookups({ warn: (line) => warnings.push(line) }, () => answers.shift());
  const known = [1, 2, 3].map(() => lookups.identify(new Socket(), isNotOwner).isForeign);
  expect([known, warnings.length]).toEqual([[true, false, true], 2]);
});
