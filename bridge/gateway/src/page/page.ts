/**
 * Serves the dashboard: its files, its login, live updates, and the few API calls that it may make. The files and the
 * login are public. Everything else needs a session, and a change must come from the dashboard's own origin.
 */
import { readFileSync } from 'node:fs';
import type { IncomingMessage, ServerResponse } from 'node:http';
import { createRequire } from 'node:module';
import { pathToFileURL } from 'node:url';
import { gzipSync } from 'node:zlib';
import type { AddressOf } from '../http/client-address.js';
import { type HttpAnswer, HttpError, json, readRequest, writeAnswer } from '../http/http-answer.js';
import { type ApiParts, internalRoute, questionOf } from '../http/internal-api.js';
import { listJobs } from '../http/jobs-api.js';
import type { Mount } from '../options.js';
import { jobFilterOf } from './job-filter.js';
import { sendUpdates } from './live-updates.js';
import { Login, requireOwnSite, SHORTEST_TOKEN } from './login.js';

/**
 * The folder of the dashboard's files. It is found through the package name instead of a path relative to this module,
 * because the module also runs from a bundle in another folder.
 */
const FILES = new URL('../dist/web/', pathToFileURL(createRequire(import.meta.url).resolve('@reelhost/gateway/main')));
const TYPES: Readonly<Record<string, readonly [file: string, type: string]>> = {
  '/': ['index.html', 'text/html'],
  '/page/fleet.mjs': ['fleet.mjs', 'text/javascript'],
  '/page/fleet.css': ['fleet.css', 'text/css'],
};
const HEADERS = {
  'Content-Security-Policy':
    "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; img-src data:; base-uri 'none'; form-action 'none'; frame-ancestors 'none'",
  'X-Frame-Options': 'DENY',
  'X-Content-Type-Options': 'nosniff',
  'Referrer-Policy': 'no-referrer',
  'Cross-Origin-Opener-Policy': 'same-origin',
};
/** The changes that the dashboard may make, as methods and paths of the internal API. */
const ALLOWED =
  /^(?:DELETE \/jobs\/[^/]+|(?:PUT|DELETE) \/runners\/[^/]+\/(?:pause|quarantine)|DELETE \/(?:devices|senders)\/[^/]+)$/;
const READABLE = /^\/page\/api\/jobs\/[^/]+$/;
const API = '/page/api';
const MOST_VIEWERS = 100;
const LOGIN_BYTES = 4_096;

interface PageParts extends ApiParts {
  readonly addressOf: AddressOf;
}

/** Answers `/` and everything below `/page/`. @throws {Error} if the token is too short */
export function pageOf(parts: PageParts, token: string): Mount {
  if (token.length < SHORTEST_TOKEN) {
    throw new Error(`the dashboard token needs at least ${SHORTEST_TOKEN} characters: openssl rand -hex 32`);
  }
  const login = new Login(parts, token);
  const files = new Map<string, Buffer>();
  let viewers = 0;

  const file = (path: string, response: ServerResponse): void => {
    const [name, type] = TYPES[path] as readonly [string, string];
    const packed = files.get(name) ?? gzipSync(readFileSync(new URL(name, FILES)));
    files.set(name, packed);
    response.writeHead(200, {
      'content-type': `${type}; charset=utf-8`,
      'content-encoding': 'gzip',
      'content-length': packed.length,
      'cache-control': 'no-cache',
    });
    response.end(packed);
  };

  const watch = (request: IncomingMessage, response: ServerResponse, query: URLSearchParams): void => {
    if (viewers >= MOST_VIEWERS)
      throw new HttpError(503, 'too_many_viewers', `too many open dashboards; the limit is ${MOST_VIEWERS}`);
    const question = questionOf(query);
    viewers += 1;
    response.once('close', () => {
      viewers -= 1;
    });
    sendUpdates(parts, response, question, () => login.isOpen(request));
  };

  const change = async (request: IncomingMessage, response: ServerResponse, path: string): Promise<HttpAnswer> => {
    requireOwnSite(request);
    if (path === '/page/login') {
      await login.open((await readRequest(request, response, LOGIN_BYTES)).body?.['token'], request, response);
      return json(200, {});
    }
    await requireSession(request);
    if (path === '/page/logout') {
      await login.close(request, response);
      return json(200, {});
    }
    const call = path.slice(API.length);
    if (!path.startsWith(`${API}/`) || !ALLOWED.test(`${request.method} ${call}`)) throw notFound();
    parts.log('info', 'page.changed', { call: `${request.method} ${call}`, address: parts.addressOf(request) });
    const answer = await internalRoute(parts, await readRequest(request, response, LOGIN_BYTES), call);
    parts.fleet.changed();
    return answer;
  };

  const requireSession = async (request: IncomingMessage): Promise<void> => {
    if (!(await login.isOpen(request))) throw new HttpError(401, 'logged_out', 'log in first');
  };

  return async (request, response) => {
    for (const [name, value] of Object.entries(HEADERS)) response.setHeader(name, value);
    const [path = '', query] = (request.url ?? '/').split(/\?(.*)/s);
    if (request.method !== 'GET' && request.method !== 'HEAD') {
      return writeAnswer(response, await change(request, response, path));
    }
    if (READABLE.test(path)) {
      await requireSession(request);
      const read = await readRequest(request, response, LOGIN_BYTES);
      return writeAnswer(response, await internalRoute(parts, read, path.slice(API.length)));
    }
    request.resume();
    if (Object.hasOwn(TYPES, path)) return file(path, response);
    if (!['/page/events', '/page/session', `${API}/jobs`, `${API}/total`].includes(path)) throw notFound();
    await requireSession(request);
    const search = new URLSearchParams(query);
    if (path === '/page/session') return writeAnswer(response, json(200, {}));
    if (path === '/page/events') return watch(request, response, search);
    const filter = jobFilterOf(parts, search);
    if (path === `${API}/jobs`) writeAnswer(response, await listJobs(parts, search, undefined, filter));
    else writeAnswer(response, json(200, await parts.store.history.total(filter)));
  };
}

function notFound(): HttpError {
  return new HttpError(404, 'not_found', 'there is no such route');
}
