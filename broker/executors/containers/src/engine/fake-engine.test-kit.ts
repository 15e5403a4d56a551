/**
 * Fakes a container engine on a Unix socket, so that tests can check how the client handles faults and false replies.
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Duplex } from 'node:stream';

/** Handles one request. It may leave the request unanswered. */
export type Answer = (request: IncomingMessage, response: ServerResponse) => void;

export interface FakeEngine {
  readonly path: string;
  /** Requests as `METHOD /path`, without the query. */
  readonly requests: string[];
  close(): Promise<void>;
}

/** Returns a request handler that replies with this status and JSON body. */
export function json(status: number, body: unknown): Answer {
  return (_request, response) => response.writeHead(status).end(JSON.stringify(body));
}

/** A request handler that never replies. */
export const SILENCE: Answer = () => undefined;

/** A healthy engine whose commands print nothing and end with 0. */
const HEALTHY: Readonly<Record<string, Answer>> = {
  'GET /version': json(200, { Version: '26.1.5' }),
  'GET /info': json(200, { NCPU: 2, MemTotal: 8 * 1024 ** 3, SecurityOptions: [] }),
  'POST /containers/create': json(201, { Id: 'c1' }),
  'POST /containers/*/start': (_request, response) => response.writeHead(204).end(),
  'POST /containers/*/wait': json(200, { StatusCode: 0 }),
  'GET /containers/*/json': json(200, { Id: 'c1', State: { Running: false, ExitCode: 0, OOMKilled: false } }),
  'DELETE /containers/*': (_request, response) => response.writeHead(204).end(),
};

/**
 * Starts a fake engine. It behaves like a healthy engine, except for the requests in `answers`. `output` writes a
 * container's output to a client that has attached.
 */
export async function openFakeEngine(
  answers: Readonly<Record<string, Answer>> = {},
  output: (stream: Duplex) => void = (stream) => stream.end(),
): Promise<FakeEngine> {
  const folder = mkdtempSync(join(tmpdir(), 'reelhost-fake-'));
  const path = join(folder, 'engine.sock');
  const requests: string[] = [];
  const streams = new Set<Duplex>();
  const table = { ...HEALTHY, ...answers };
  const nameOf = ({ method, url = '' }: IncomingMessage): string =>
    `${method} ${(url.split('?')[0] ?? '').replace(/^(\/containers)\/(?!create|json)[^/]+/, '$1/*')}`;
  const server = createServer((request, response) => {
    request.resume();
    const name = nameOf(request);
    requests.push(name);
    (table[name] ?? json(404, { message: 'nothing there' }))(request, response);
  });
  server.on('upgrade', (request, stream) => {
    requests.push(nameOf(request));
    stream.on('error', () => undefined);
    streams.add(stream);
    stream.write('HTTP/1.1 101 UPGRADED\r\nConnection: Upgrade\r\nUpgrade: tcp\r\n\r\n');
    output(stream);
  });
  await new Promise<void>((resolve) => server.listen(path, resolve));
  return {
    path,
    requests,
    close: () =>
      new Promise((resolve) => {
        server.close(() => {
          rmSync(folder, { recursive: true });
          resolve();
        });
        server.closeAllConnections();
        for (const stream of streams) stream.destroy();
      }),
  };
}

/** Output of a container as the engine frames it. */
export function framed(kind: number, bytes: Buffer | string, length = bytes.length): Buffer {
  const header = Buffer.alloc(8);
  header.writeUInt8(kind, 0);
  header.writeUInt32BE(length, 4);
  return Buffer.concat([header, Buffer.from(bytes)]);
}
