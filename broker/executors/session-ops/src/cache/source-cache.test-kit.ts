/** Runs the op `stage` with a cache in a real folder, and with a store whose every answer a test can replace. */
import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { existsSync, mkdirSync, readdirSync, readFileSync } from 'node:fs';
import { createServer, type IncomingMessage, type OutgoingHttpHeaders, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { SourceCacheFolder } from '@reelhost/daemon/cache/source-cache';
import { parseStoreEntry } from '@reelhost/daemon/net/store-rule';
import type { Scope } from '@reelhost/fixtures/harness';
import type { OpTable, Services } from '../ops/op.js';
import { runSessionOp } from '../session-task.js';
import { createTransport } from '../transfer/transport.js';
import { SourceCache } from './source-cache.js';

export const digestOf = (bytes: Buffer, kind = 'sha256'): string => createHash(kind).update(bytes).digest('hex');

type Answer = (request: IncomingMessage, response: ServerResponse) => unknown;
type Variation = { signal?: AbortSignal; services?: object; ops?: OpTable; mayPin?: boolean };

export async function openCacheKit(scope: Scope, place?: string) {
  const stateDir = place ?? (await scope.tempDir('cache'));
  const folder = new SourceCacheFolder(stateDir);
  const objects = new Map<string, { body: Buffer; headers: OutgoingHttpHeaders }>();
  const requests: { request: IncomingMessage; response: ServerResponse }[] = [];
  const scripted: Answer[] = [];
  const events: object[] = [];
  const serve: Answer = ({ url = '', headers }, response) => {
    const object = objects.get(url.replace(/[?&]sig=\w+$/, ''));
    if (!/sig=good\d+$/.test(url)) return response.writeHead(403).end();
    if (object === undefined) return response.writeHead(404).end();
    const { etag } = object.headers;
    if (etag !== undefined && headers['if-none-match'] === etag) return response.writeHead(304, { etag }).end();
    return response.writeHead(200, { 'content-length': object.body.length, ...object.headers }).end(object.body);
  };
  const server = createServer((request, response) => {
    requests.push({ request, response });
    (scripted.shift() ?? serve)(request, response);
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  scope.defer('store', () => server.close().closeAllConnections());
  const origin = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const transport = scope.use(createTransport({ variables: {}, allowStores: [parseStoreEntry('http://127.0.0.1:*')] }));
  const note = (event: object): void => void events.push(event);
  let count = 0;
  const sessionsDir = join(stateDir, 'sessions');
  const cache: SourceCache = new SourceCache(folder, {
    get limitBytes() {
      return kit.limitBytes;
    },
    reserveBytes: 0,
    log: { info: note, warn: note },
  });

  const kit = {
    stateDir,
    folder,
    cache,
    origin,
    objects,
    requests,
    /** Handlers that replace the store's next answers. */
    scripted,
    events,
    limitBytes: undefined as number | undefined,
    statuses: () => requests.map(({ response }) => response.statusCode),
    files: () => (existsSync(folder.path) ? readdirSync(folder.path).map((name) => join(folder.path, name)) : []),
    put(target: string, body: Buffer, headers: OutgoingHttpHeaders = { etag: `"${digestOf(body, 'md5')}"` }) {
      objects.set(target, { body, headers });
    },
    /** Returns a URL for `target` with a new signature. */
    urlOf(target: string): string {
      count += 1;
      return `${origin}${target}${target.includes('?') ? '&' : '?'}sig=good${count}`;
    },
    newSession(): string {
      count += 1;
      const dir = join(sessionsDir, String(count));
      mkdirSync(dir, { recursive: true, mode: 0o700 });
      return dir;
    },
    op(dir: string, op: string, args: object, more: Variation = {}) {
      const services = { transport, sessionQuotaBytes: 1 << 30, sessionMaxFiles: 100, sourceCache: () => cache };
      return runSessionOp(
        more.ops ?? {},
        { op, args, session: { id: 's', dir } },
        {
          signal: more.signal ?? new AbortController().signal,
          timeoutMs: 60_000,
          mayPin: more.mayPin ?? true,
          progress: () => undefined,
          terms: { sessionsDir, hostReserveBytes: 0 },
        },
        { ...services, maxOutputBytes: 1 << 30, ...more.services } as unknown as Services,
      );
    },
    /** Stages `target` into a new session. */
    async stage(target: string, args: object = {}, more: Variation = {}) {
      const dir = kit.newSession();
      const result = await kit.op(dir, 'stage', { url: kit.urlOf(target), path: 'in', ...args }, more);
      const path = join(dir, 'in');
      return { result, dir, path, sha256: digestOf(readFileSync(path)), names: readdirSync(dir) };
    },
  };
  return kit;
}
