/** A gateway whose PostgreSQL server dies and returns. Everything is real: the server, its death, and the clock. */
import { PostgresServer, requires, Scope, until } from '@reelhost/fixtures/harness';
import { afterEach, expect, test } from 'vitest';
import { startGateway } from '../gateway.js';
import { openPostgres } from './postgres.js';

const scope = new Scope();
afterEach(() => scope.close());

const its = test.runIf(requires('postgres'));

its('the engine gets 503 while PostgreSQL is down, and its job as soon as it is back', async () => {
  const postgres = await PostgresServer.run(scope);
  const events: string[] = [];
  const gateway = await startGateway({
    database: openPostgres(await postgres.database()),
    internalToken: 'token',
    log: (_level, event) => void events.push(event),
  });
  scope.defer('gateway', () => gateway.crash());
  const call = async (path: string, body?: object): Promise<{ status: number; text: string }> => {
    const headers = { authorization: 'Bearer token' };
    const request = body === undefined ? { headers } : { headers, method: 'POST', body: JSON.stringify(body) };
    const response = await fetch(`${gateway.url}${path}`, request);
    return { status: response.status, text: await response.text() };
  };
  const job = { purpose: 'p', jobType: 'video.compile', target: 'CloudPool', orgId: 'o' };
  expect((await call('/internal/v1/jobs', { ...job, executionId: 'before' })).status).toBe(201);
  await postgres.stop();
  const refused = await call('/internal/v1/jobs', { ...job, executionId: 'after' });
  expect(refused).toMatchObject({ status: 503, text: expect.stringContaining('database_unavailable') });
  await until(async () => (await call('/healthz')).status === 503, { what: 'the gateway to notice' });
  await postgres.restart();
  await until(async () => (await call('/healthz')).status === 200, {
    what: 'the gateway to recover',
    timeoutMs: 20_000,
  });
  expect((await call('/internal/v1/jobs', { ...job, executionId: 'after' })).status).toBe(201);
  expect((await call('/internal/v1/jobs', { ...job, executionId: 'before' })).status).toBe(200);
  expect(events.filter((event) => event.startsWith('database.'))).toEqual(['database.away', 'database.back']);
});
