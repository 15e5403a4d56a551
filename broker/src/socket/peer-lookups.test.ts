import { once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import { connect, createServer } from 'node:net';
import { join } from 'node:path';
import { lookUpPeer } from '@reelhost/daemon/platform/peer-user';
import { requires, Scope } from '@reelhost/fixtures/harness';
import { afterEach, expect, test } from 'vitest';
import { PeerLookups } from './peer-lookups.js';
import { isNotOwner } from './sharing-watch.js';

const PATIENT = { timeout: 20_000 };
const LIMITS = { maxPeerLookups: 2, peerLookupTimeoutMs: 60_000, maxConnections: 3, helloTimeoutMs: 60_000 };
const O_NONBLOCK = 0o4000;
const scope = new Scope();
afterEach(() => scope.close());

/** A server whose connections pass a lookup, and are then echoed. */
async function serve(limits, lookUp) {
  const path = join(await scope.tempDir('peer'), 's');
  const [known, warnings, sockets] = [[], [], []];
  const lookups = new PeerLookups({ ...LIMITS, ...limits }, { warn: (line) => warnings.push(line) }, lookUp);
  const server = createServer({ pauseOnConnect: true }, (socket) => {
    sockets.push(socket);
    lookups.identify(socket, isNotOwner, (isForeign) => {
      known.push(isForeign ? 'foreign' : 'owner');
      socket.pipe(socket);
    });
  });
  await once(server.listen(path), 'listening');
  scope.defer('server', () => {
    lookups.close();
    server.close();
    for (const socket of sockets) socket.destroy();
  });
  const dial = () => connect(path).on('error', () => undefined);
  return { known, warnings, sockets, lookups, dial };
}

/** Lookups that the test answers and ends. */
function heldLookups() {
  const held = [];
  const lookUp = () => {
    const one = {};
    held.push(one);
    return { answer: new Promise((done) => (one.answer = done)), ended: new Promise((done) => (one.end = done)) };
  };
  return { held, lookUp };
}

test.runIf(requires('linux', 'program:perl'))(
  'a lookup identifies the owner, loses no early bytes, and leaves the socket non-blocking',
  async () => {
    const { known, sockets, dial } = await serve();
    const client = dial();
    client.write('hello');
    expect(String(await once(client, 'data'))).toBe('hello');
    expect(known).toEqual(['owner']);
    const [, flags] = /flags:\s+(\d+)/.exec(readFileSync(`/proc/self/fdinfo/${sockets[0]._handle.fd}`, 'utf8'));
    expect(Number.parseInt(flags, 8) & O_NONBLOCK).toBe(O_NONBLOCK);
  },
);

test.each([
  ['is missing', undefined, 'cannot start', 60_000],
  ['fails after the right answer', `printf ${process.geteuid()}; exit 1`, 'exit code 1', 60_000],
  ['prints nothing', 'true', 'no user id', 60_000],
  ['prints more than a number', `printf '${process.geteuid()} x'`, 'no user id', 60_000],
  ['hangs', 'exec sleep 600', 'did not answer within 50 ms', 50],
])('if the program %s, each peer is served as another user', async (_, script, reason, peerLookupTimeoutMs) => {
  const program = join(await scope.tempDir('perl'), 'perl');
  if (script !== undefined) writeFileSync(program, `#!/bin/sh\n${script}\n`, { mode: 0o700 });
  const lookUp = (socket, timeoutMs) => lookUpPeer(socket, timeoutMs, program);
  const { known, warnings, dial } = await serve({ maxPeerLookups: 1, peerLookupTimeoutMs }, lookUp);
  await Promise.all([dial(), dial()].map((client) => once(client.end('hello'), 'data')));
  expect(known).toEqual(['foreign', 'foreign']);
  expect(warnings).toEqual([{ event: 'peer.unidentified', reason: expect.stringContaining(reason) }]);
});

test('a failure that comes back after a good lookup is logged again', async () => {
  const answers = [{ problem: 'slow' }, { uid: process.geteuid() }, { problem: 'slow' }];
  const lookUp = () => ({ answer: Promise.resolve(answers.shift()), ended: Promise.resolve() });
  const { known, warnings, dial } = await serve({}, lookUp);
  for (let count = 0; count < 3; count++) await once(dial().end('hello'), 'data');
  expect([known, warnings.length]).toEqual([['foreign', 'owner', 'foreign'], 2]);
});

test('a flood runs few lookups, waits in a bounded queue, and is closed beyond it', async () => {
  const { held, lookUp } = heldLookups();
  const { known, warnings, sockets, lookups, dial } = await serve({}, lookUp);
  const closed = () => sockets.map((socket) => socket.destroyed);
  for (let count = 0; count < 6; count++) dial();
  await expect.poll(closed, PATIENT).toEqual([false, false, false, false, false, true]);
  expect([held.length, warnings]).toEqual([2, [{ event: 'peer.refused', reason: 'too_many_connections' }]]);

  held[1].answer({ uid: process.geteuid() + 1 });
  await expect.poll(() => known, PATIENT).toEqual(['foreign']);
  // A process counts until it has ended.
  expect(held).toHaveLength(2);
  held[1].end();
  await expect.poll(() => held.length, PATIENT).toBe(3);

  lookups.close();
  held[0].answer({ uid: process.geteuid() });
  await expect.poll(closed, PATIENT).toEqual([true, false, false, true, true, true]);
  expect(known).toEqual(['foreign']);
});

test('a connection whose lookup does not start in time is closed, and not attributed to any user', async () => {
  const { known, dial } = await serve({ maxPeerLookups: 1, helloTimeoutMs: 20 }, heldLookups().lookUp);
  dial();
  await once(dial().resume(), 'close');
  expect(known).toEqual([]);
});
