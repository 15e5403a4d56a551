/** Who owns the socket: decided by a lock for life, never by a time-out. */
import { spawn } from 'node:child_process';
import {
  chmodSync,
  existsSync,
  lstatSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { createServer } from 'node:net';
import { join } from 'node:path';
import { RawPeer } from '@reelhost/conformance';
import { processTable } from '@reelhost/daemon/platform/processes';
import { BrokerHome, until } from '@reelhost/fixtures/harness';
import { resolveSocket } from '@reelhost/protocol';
import { ORDER_MARK } from '@reelhost/protocol/internal';
import SQLite from 'better-sqlite3';
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { prepareSocketDirectory } from './server.js';

let home: BrokerHome;
beforeEach(() => {
  home = new BrokerHome();
});
afterEach(async () => {
  await home.close();
});

/** A running broker may create a file during a recursive removal, which then fails. */
function removeAtOnce(directory: string): void {
  renameSync(directory, `${directory}.removed`);
  rmSync(`${directory}.removed`, { recursive: true });
}

/** Stops a broker at a moment at which it holds no write lock on its journal, so that another broker can open that. */
async function freezeBetweenWrites(broker): Promise<void> {
  const journal = new SQLite(join(home.stateDir, 'broker.sqlite'), { timeout: 0 });
  const freeze = async () => {
    broker.freeze();
    await until(() => processTable().get(broker.pid)?.isStopped, { what: 'the stop of the broker' });
    try {
      journal.exec('BEGIN IMMEDIATE; ROLLBACK');
    } catch (error) {
      broker.thaw();
      throw error;
    }
  };
  await vi.waitFor(freeze, 30_000).finally(() => journal.close());
}

test('five starters at once over a stale socket leave exactly one, which is reachable; all others exit 5', async () => {
  const first = await home.start();
  await first.kill();
  expect(lstatSync(home.socket).isSocket()).toBe(true);
  const starters = Array.from({ length: 5 }, () => home.spawn());
  const ends = await Promise.all(
    starters.map((starter) =>
      Promise.race([
        starter.exited.then(({ code }) => code),
        starter.event('broker.ready', { timeoutMs: 25_000 }).then(() => 'ready' as const),
      ]),
    ),
  );
  expect(ends.filter((end) => end === 'ready')).toHaveLength(1);
  expect(ends.filter((end) => end === 5)).toHaveLength(4);
  await (await RawPeer.client(home.socket)).close();
}, 60_000);

test('a stopped but living broker keeps its socket and says who it is', async () => {
  const broker = await home.start();
  broker.freeze();
  const second = home.spawn();
  expect((await second.exited).code).toBe(5);
  expect(second.events.at(-1)).toMatchObject({
    event: 'broker.refused',
    code: 'already_running',
    reason: expect.stringContaining(`pid ${broker.pid}`),
  });
  const sameState = home.spawn(['--socket', join(home.directory, 'other.sock')]);
  expect((await sameState.exited).code).toBe(5);
  broker.thaw();
  await (await RawPeer.client(home.socket)).close();
});

test.each(['file', 'symlink', 'directory'] as const)('a %s at the path is refused and left untouched', async (kind) => {
  const target = join(home.directory, 'target');
  writeFileSync(target, 'precious');
  if (kind === 'file') writeFileSync(home.socket, 'precious');
  else if (kind === 'symlink') symlinkSync(target, home.socket);
  else mkdirSync(home.socket);
  const broker = home.spawn();
  expect((await broker.exited).code).toBe(78);
  expect(broker.events.at(-1)).toMatchObject({ code: 'socket_path_exists' });
  const stat = lstatSync(home.socket);
  expect([stat.isFile(), stat.isSymbolicLink(), stat.isDirectory()]).toEqual([
    kind === 'file',
    kind === 'symlink',
    kind === 'directory',
  ]);
  expect(readFileSync(target, 'utf8')).toBe('precious');
});

test('a foreign server at the path is left alone', async () => {
  const server = createServer();
  await new Promise<void>((resolve) => server.listen(home.socket, resolve));
  const broker = home.spawn();
  expect((await broker.exited).code).toBe(5);
  expect(broker.events.at(-1)).toMatchObject({ code: 'socket_path_in_use' });
  expect(existsSync(home.socket)).toBe(true);
  await new Promise((resolve) => server.close(resolve));
});

test('the socket never has a wider mode than configured, even with umask 0', async () => {
  const watcher = spawn(process.execPath, [
    '-e',
    `const fs=require('fs');let seen=new Set();const end=Date.now()+20000;process.stdin.on('data',()=>{console.log([...seen].join());process.exit()});
     (function look(){for(let i=0;i<400;i++){try{seen.add((fs.lstatSync(process.argv[1]).mode&0o777).toString(8))}catch{}}if(Date.now()<end)setImmediate(look)})()`,
    home.socket,
  ]);
  let seen = '';
  watcher.stdout.on('data', (chunk: Buffer) => {
    seen += chunk.toString();
  });
  const closed = new Promise((resolve) => watcher.once('close', resolve));
  await home.start([], { prefix: ['sh', '-c', 'umask 0; exec "$@"', 'sh'] });
  await (await RawPeer.client(home.socket)).close();
  watcher.stdin.write('done\n');
  await closed;
  expect(seen.trim()).toBe('600');
  expect(statSync(home.stateDir).mode & 0o777).toBe(0o700);
});

test("mode 0660 is set on request, the owner's socket stays private, and the owner is known on both", async () => {
  await home.start(['--socket-mode', '0660']);
  expect([home.socket, `${home.socket}.me`].map((path) => statSync(path).mode & 0o777)).toEqual([0o660, 0o600]);
  const [shared, twin] = [await RawPeer.client(home.socket), await RawPeer.client(`${home.socket}.me`)];
  const id = ORDER_MARK.padStart(32, '1');
  await shared.request('enqueue', { task: 't', args: {}, options: { id } });
  for (const peer of [shared, twin]) {
    await peer.request('cancel', { job_id: id });
    expect((await peer.request('retry', { job_id: id })).type).toBe('retried');
    await peer.close();
  }
});

test('a removed socket file is bound again, with its mode, and nobody who is connected notices', async () => {
  const broker = await home.start();
  const early = await RawPeer.client(home.socket);
  rmSync(home.socket);
  rmSync(`${home.socket}.lock`);
  await broker.event('socket.restored', { timeoutMs: 20_000 });
  await broker.event('lock.restored', { timeoutMs: 20_000 });
  expect((await early.request('heartbeat')).type).toBe('heartbeat_ok');
  expect(statSync(home.socket).mode & 0o777).toBe(0o600);
  const late = await RawPeer.client(home.socket);
  const second = home.spawn();
  expect((await second.exited).code).toBe(5);
  await early.close();
  await late.close();
});

test.each(['busy', 'idle'])(
  'when a second broker starts on the same state, because the locks were deleted, the %s first one ends and takes nothing more',
  async (kind) => {
    const first = await home.start();
    const client = await RawPeer.client(home.socket);
    // Two brokers that make this file at once share its draft, and the loser refuses work for a while.
    await expect.poll(() => readdirSync(home.stateDir), { timeout: 30_000 }).toContain('space-reserve');
    await freezeBetweenWrites(first);
    for (const name of readdirSync(home.stateDir)) if (name.includes('lock')) rmSync(join(home.stateDir, name));
    const second = await home.start(['--socket', join(home.directory, 'second.sock')]);
    if (kind === 'busy') client.send({ version: 1, type: 'enqueue', request_id: 'late', task: 't', args: {} });
    first.thaw();
    await first.event('journal.taken_over', { timeoutMs: 30_000 });
    expect((await first.exited).code).toBe(5);
    await client.closed;
    expect(client.inbox).toEqual([]);
    const later = await RawPeer.client(join(home.directory, 'second.sock'));
    expect(await later.request('enqueue', { task: 't', args: {} })).toMatchObject({ type: 'enqueued' });
    await later.close();
    expect((await second.stop()).code).toBe(0);
  },
);

test('a removed directory of the socket comes back private, with lock and socket, and nobody who is connected notices', async () => {
  const directory = join(home.directory, 'run');
  mkdirSync(directory, { mode: 0o700 });
  const socket = join(directory, 's.sock');
  const broker = await home.start(['--socket', socket]);
  const early = await RawPeer.client(socket);
  removeAtOnce(directory);
  await broker.event('lock.restored', { timeoutMs: 20_000 });
  await broker.event('socket.restored', { timeoutMs: 20_000 });
  expect((await early.request('heartbeat')).type).toBe('heartbeat_ok');
  expect(statSync(directory).mode & 0o777).toBe(0o700);
  const late = await RawPeer.client(socket);
  await early.close();
  await late.close();
});

test('without its state directory the broker takes no more work, says so, stays up and ends when it is told to', async () => {
  const broker = await home.start();
  const client = await RawPeer.client(home.socket);
  await until(() => existsSync(join(home.stateDir, 'space-reserve')), { what: 'the space reserve' });
  // Wait for the end of the round of checks that made the reserve, or that round's disk check could fail first.
  await client.request('heartbeat');
  removeAtOnce(home.stateDir);
  expect(await broker.event('broker.degraded', { timeoutMs: 20_000 })).toMatchObject({ code: 'journal_error' });
  const refused = await client.request('enqueue', { task: 't', args: {} });
  expect(refused['error']).toMatchObject({
    code: 'unavailable',
    reason: 'journal_error',
    message: expect.stringContaining('broker.sqlite'),
  });
  expect(await client.request('inspect', { what: 'stats' })).toMatchObject({
    data: { journal: { degraded: { code: 'journal_error' } } },
  });
  expect((await broker.stop()).code).toBe(0);
});

test('a connection beyond the limit gets an error before it is closed', async () => {
  await home.start(['--max-connections', '1']);
  const first = await RawPeer.client(home.socket);
  const second = await RawPeer.connect(home.socket);
  expect(await second.take('error')).toMatchObject({ error: { code: 'too_many_connections' } });
  await second.closed;
  expect((await first.request('heartbeat')).type).toBe('heartbeat_ok');
  await first.close();
});

test('directories that others could write, or that are missing, and sockets inside the state are refused', async () => {
  const open = join(home.directory, 'open');
  mkdirSync(open);
  chmodSync(open, 0o777);
  for (const [socket, code] of [
    [join(open, 's'), 'unsafe_socket_directory'],
    [join(home.directory, 'missing', 's'), 'invalid_socket_path'],
    [join(home.stateDir, 's'), 'invalid_socket_path'],
    ['relative.sock', 'invalid_socket_path'],
    [`/tmp/${'ü'.repeat(50)}`, 'invalid_socket_path'],
  ] as const) {
    const broker = home.spawn(['--socket', socket]);
    expect([socket, (await broker.exited).code, broker.events.at(-1)?.['code']]).toEqual([socket, 78, code]);
  }
});

test('discovery in order: explicit, TAY_SOCKET_PATH, XDG_RUNTIME_DIR, TMPDIR, /tmp; a bad explicit one is never replaced', () => {
  const uid = process.getuid?.() ?? 0;
  const xdg = join(home.directory, 'xdg');
  const tmp = join(home.directory, 'tmp');
  mkdirSync(xdg);
  mkdirSync(tmp);
  const all = { TAY_SOCKET_PATH: '/a/../b/s', XDG_RUNTIME_DIR: xdg, TMPDIR: tmp };
  const place = (explicit: string | undefined, env: Record<string, string>): string =>
    resolveSocket(explicit, env).path;
  expect(place('/x/y', all)).toBe('/x/y');
  expect(place(undefined, all)).toBe('/b/s');
  if (!existsSync('/run/tay')) {
    expect(place(undefined, { ...all, TAY_SOCKET_PATH: '' })).toBe(join(xdg, 'tay/tay.sock'));
    expect(place(undefined, { TMPDIR: tmp, XDG_RUNTIME_DIR: join(home.directory, 'gone') })).toBe(
      join(tmp, `tay-${uid}/tay.sock`),
    );
    expect(place(undefined, { TMPDIR: `${tmp}/${'x'.repeat(100)}` })).toBe(`/tmp/tay-${uid}/tay.sock`);
  }
  expect(() => place('relative', all)).toThrow('absolute');
  expect(() => place(undefined, { TAY_SOCKET_PATH: `/${'x'.repeat(100)}` })).toThrow('at most 100');
});

test('an automatic directory is made private, also when it was there with a wider mode', () => {
  const xdg = join(home.directory, 'xdg');
  mkdirSync(join(xdg, 'tay'), { recursive: true, mode: 0o777 });
  const path = join(xdg, 'tay', 'tay.sock');
  prepareSocketDirectory({ path, automatic: true });
  expect(statSync(join(xdg, 'tay')).mode & 0o777).toBe(0o700);
  rmSync(join(xdg, 'tay'), { recursive: true });
  symlinkSync(home.directory, join(xdg, 'tay'));
  expect(() => prepareSocketDirectory({ path, automatic: true })).toThrow('is not a directory');
});
