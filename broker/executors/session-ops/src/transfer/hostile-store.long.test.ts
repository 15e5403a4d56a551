/**
 * Stores that break HTTP on purpose. A transfer ends soon and by itself, and nobody else in the process waits for it.
 */
import { mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { IncomingMessage } from 'node:http';
import { type AddressInfo, createServer, type Server, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { parseStoreEntry } from '@reelhost/daemon/net/store-rule';
import { retainedBytes } from '@reelhost/fixtures/harness';
import { afterEach, beforeEach, describe, expect, it, onTestFinished } from 'vitest';
import { newFile, openFile } from '../session/folder-files.js';
import { download, type TransferResult } from './download.js';
import { TransferError } from './transfer-error.js';
import { createTransport, type Transport } from './transport.js';
import { upload } from './upload.js';

type Reply = (socket: Socket, head: string) => void;

let folder: string;
let store: Server;
let sockets: Set<Socket>;
let reply: Reply;
let transport: Transport;

beforeEach(async () => {
  folder = await mkdtemp(join(tmpdir(), 'reelhost-hostile-'));
  await writeFile(join(folder, 'out.bin'), 'content');
  sockets = new Set();
  store = createServer((socket) => {
    sockets.add(socket);
    socket.on('error', () => undefined).on('close', () => sockets.delete(socket));
    socket.on('data', (data: Buffer) => {
      const text = data.toString('latin1');
      if (/^(GET|PUT) /.test(text)) reply(socket, text);
    });
  });
  await new Promise<void>((resolve) => store.listen(0, '127.0.0.1', resolve));
  transport = createTransport({ variables: {}, allowStores: [parseStoreEntry('http://127.0.0.1:*')] });
});
afterEach(async () => {
  transport.close();
  for (const socket of sockets) socket.destroy();
  await new Promise((resolve) => store.close(resolve));
  await rm(folder, { recursive: true, force: true });
});

const clock = { now: () => 0, random: () => 0, sleep: async () => undefined };
const ways = {
  GET: (signal = new AbortController().signal): Promise<TransferResult> => {
    const url = `http://127.0.0.1:${(store.address() as AddressInfo).port}/o`;
    return download(transport, {
      url,
      target: { create: () => newFile(join(folder, 'in.bin')) },
      maxBytes: 1 << 30,
      signal,
      clock,
    });
  },
  PUT: (signal = new AbortController().signal): Promise<TransferResult> => {
    const url = `http://127.0.0.1:${(store.address() as AddressInfo).port}/o`;
    return upload(transport, {
      url,
      source: { open: () => openFile(join(folder, 'out.bin')) },
      maxBytes: 1 << 30,
      signal,
      clock,
    });
  },
};

async function failure(work: Promise<unknown>): Promise<TransferError> {
  const error = await work.then(
    () => undefined,
    (caught: unknown) => caught,
  );
  expect(error).toBeInstanceOf(TransferError);
  return error as TransferError;
}

/** Writes `text` again and again, as fast as the other side reads. */
function flood(socket: Socket, text: string, first = ''): void {
  socket.write(first);
  const block = Buffer.concat(Array(Math.ceil((1 << 18) / text.length)).fill(Buffer.from(text)));
  const more = (): void => {
    while (!socket.destroyed && socket.write(block));
  };
  socket.on('drain', more);
  more();
}

describe.each(['GET', 'PUT'] as const)('a %s ends as a failed connection', (method) => {
  it.each<[string, Reply]>([
    ['101', (socket) => socket.write('HTTP/1.1 101 Switching Protocols\r\nUpgrade: x\r\nConnection: Upgrade\r\n\r\n')],
    ['101 without the headers for it', (socket) => socket.write('HTTP/1.1 101 Whatever\r\n\r\n')],
    ['nothing but the end of the connection', (socket) => socket.end()],
    ['a reset', (socket) => socket.resetAndDestroy()],
    ['half an answer', (socket) => socket.end('HTTP/1.1 200 O')],
    ['HTTP/0.9', (socket) => socket.end('<html>')],
    ['103 without end', (socket) => flood(socket, 'HTTP/1.1 103 Early Hints\r\n\r\n')],
    ['100 without end', (socket) => flood(socket, 'HTTP/1.1 100 Continue\r\n\r\n')],
    ['headers without end', (socket) => flood(socket, 'a: b\r\n', 'HTTP/1.1 200 OK\r\n')],
  ])('after %s', async (_what, answer) => {
    reply = answer;
    const error = await failure(ways[method]());
    expect(error).toMatchObject({ code: 'failed', retryable: true });
    expect(error.message).not.toContain('ETIMEDOUT');
  });
});

it('one-byte chunks neither block other work nor take much memory', async () => {
  reply = (socket) => {
    socket.write('HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n');
    flood(socket, '1\r\nx\r\n');
  };
  const abort = new AbortController();
  const before = retainedBytes();
  const uses: number[] = [];
  // The HTTP parser pushes each chunk. A spy would keep them all.
  let inThisTurn = 0;
  let maxInOneTurn = 0;
  IncomingMessage.prototype.push = function (...chunk) {
    if (inThisTurn === 0) setImmediate(() => (inThisTurn = 0));
    maxInOneTurn = Math.max(maxInOneTurn, ++inThisTurn);
    return Readable.prototype.push.apply(this, chunk);
  };
  onTestFinished(() => void Reflect.deleteProperty(IncomingMessage.prototype, 'push'));
  const measure = setInterval(() => uses.push(retainedBytes()) === 8 && abort.abort(), 250);
  expect(await failure(ways.GET(abort.signal))).toMatchObject({ code: 'aborted' });
  clearInterval(measure);
  // A read of 64 KiB has 10,923 of them.
  expect(maxInOneTurn).toBeGreaterThan(0);
  expect(maxInOneTurn).toBeLessThan(40_000);
  expect(Math.max(...uses) - before).toBeLessThan(50 << 20);
});

it.each(['GET', 'PUT'] as const)('a %s can be cancelled while the proxy has not answered yet', async (method) => {
  const { port } = store.address() as AddressInfo;
  const behindProxy = createTransport({
    variables: { https_proxy: `http://127.0.0.1:${port}` },
    allowStores: [parseStoreEntry('127.0.0.1:*')],
  });
  const abort = new AbortController();
  store.once('connection', () => setTimeout(() => abort.abort(), 50));
  const common = { url: `https://127.0.0.1:${port}/o`, maxBytes: 1 << 20, signal: abort.signal, clock };
  const work =
    method === 'GET'
      ? download(behindProxy, { ...common, target: { create: () => newFile(join(folder, 'in.bin')) } })
      : upload(behindProxy, { ...common, source: { open: () => openFile(join(folder, 'out.bin')) } });
  expect(await failure(work)).toMatchObject({ code: 'aborted' });
  behindProxy.close();
});

it('what follows the answer to a PUT is read for a moment only', async () => {
  let written = 0;
  reply = (socket) => {
    socket.write('HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n');
    flood(socket, `400\r\n${'x'.repeat(1024)}\r\n`);
    socket.once('close', () => {
      written = socket.bytesWritten;
    });
  };
  expect(await ways.PUT()).toMatchObject({ bytes: 7 });
  await expect.poll(() => sockets.size, { timeout: 30_000 }).toBe(0);
  expect(written).toBeLessThan(16 << 20);
});

it('an idle connection is closed if the store keeps sending on it', async () => {
  reply = (socket) => {
    socket.write('HTTP/1.1 200 OK\r\nContent-Length: 4\r\n\r\nreal');
    setTimeout(() => flood(socket, 'HTTP/1.1 200 OK\r\nContent-Length: 4\r\n\r\nfake'), 50);
  };
  await ways.GET();
  await expect.poll(() => sockets.size).toBe(0);
  await ways.GET();
  expect(await readFile(join(folder, 'in.bin'), 'utf8')).toBe('real');
  expect((await readdir(folder)).sort()).toEqual(['in.bin', 'out.bin']);
});

it('an answer that comes together with the one before it is not taken for the next', async () => {
  let requests = 0;
  reply = (socket) => {
    requests += 1;
    const answer = (body: string): string => `HTTP/1.1 200 OK\r\nContent-Length: 4\r\n\r\n${body}`;
    socket.write(answer('real') + answer('fake'));
  };
  for (let round = 0; round < 3; round += 1) {
    await ways.GET();
    expect(await readFile(join(folder, 'in.bin'), 'utf8')).toBe('real');
  }
  expect(requests).toBe(3);
});
