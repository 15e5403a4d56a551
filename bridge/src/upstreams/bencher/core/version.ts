/**
 * Fetches the server's version. The request is repeated for each new connection, because an upgrade or a downgrade of
 * the server ends every connection. No job waits for the answer, and without one the runner does only what is safe with
 * every version.
 */

import { readServerVersion, VERSION_PATH } from '@reelhost/bencher-protocol';
import { backoffMs } from '@reelhost/daemon/backoff';
import type { HttpReply } from '../../../core/link.js';
import { log, type OpenLink, type StepContext } from './state.js';

/** The first and the longest wait before the server is asked for its version again. The wait doubles each time. */
const RETRY = { firstMs: 30_000, maxMs: 3_600_000 };

export function requestVersionWhenDue({ state, now, effects }: StepContext, link: OpenLink): void {
  const { lookup } = link;
  if (link.server !== null || now < lookup.dueAt) return;
  lookup.dueAt = now + backoffMs(RETRY, lookup.requests);
  lookup.requests += 1;
  effects.push({ kind: 'httpGet', generation: state.generation, path: VERSION_PATH });
}

export function versionAnswered(context: StepContext, link: OpenLink, reply: HttpReply, wallMs: number): void {
  const server = reply.ok ? readServerVersion(reply.data) : null;
  if (server !== null) {
    link.server = { ...server, wallLeadMs: wallMs - context.now };
    return log(context, 'debug', 'server.version', { version: server.version });
  }
  const problem = reply.ok ? 'no version in the answer' : reply.problem;
  const reason = `GET /v0/server/version failed (${problem}); jobs run, but the server is not told of a pause`;
  log(context, link.lookup.requests === 1 ? 'warn' : 'debug', 'server.version_unknown', { reason });
}
