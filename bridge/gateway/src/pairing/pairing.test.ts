/** Invitations at real gateways on both databases. The requests are made here by hand, as a stranger would. */
import { generateKeyPairSync, type KeyObject, sign } from 'node:crypto';
import { once } from 'node:events';
import { type IncomingMessage, request } from 'node:http';
import { join } from 'node:path';
import { PostgresServer, requires, Scope } from '@reelhost/fixtures/harness';
import { afterAll, afterEach, beforeAll, describe, expect, test } from 'vitest';
import { systemClock } from '../clock.js';
import { type Gateway, startGateway } from '../gateway.js';
import type { GatewayOptions } from '../options.js';
import type { Database } from '../store/database.js';
import { openPostgres } from '../store/postgres.js';
import { openSqlite } from '../store/sqlite.js';
import { Tries } from './tries.js';

const scope = new Scope();
const server = new Scope();
let postgres: PostgresServer | undefined;
beforeAll(async () => {
  if (requires('postgres')) postgres = await PostgresServer.run(server);
});
let aheadMs = 0;
afterEach(() => {
  aheadMs = 0;
  return scope.close();
});
afterAll(() => server.close());

const clock = { ...systemClock, now: () => Date.now() + aheadMs };
type Answer = { readonly status: number; readonly body: Record<string, unknown> };

async function start(database: Database, options: Partial<GatewayOptions> = {}): Promise<Gateway> {
  const gateway = await startGateway({ database, internalToken: 'token', clock, ...options });
  scope.defer('gateway', () => gateway.crash());
  return gateway;
}

async function send(url: string, method: string, body?: unknown): Promise<Answer> {
  const headers = { authorization: 'Bearer token' };
  const response = await fetch(url, { method, headers, ...(body === undefined ? {} : { body: JSON.stringify(body) }) });
  return { status: response.status, body: (await response.json()) as Answer['body'] };
}

async function invited(gateway: Gateway, orgId?: string): Promise<string> {
  const { status, body } = await send(`${gateway.url}/internal/v1/invitations`, 'POST', { orgId });
  expect({ status, code: body['code'] }).toEqual({
    status: 201,
    code: expect.stringMatching(/^[2-9A-HJ-Z]{4}-[2-9A-HJ-Z]{4}$/),
  });
  return String(body['code']);
}

const newKey = (): KeyObject => generateKeyPairSync('ed25519').privateKey;

/** The request as the documentation describes it. `over` replaces members after the signature. */
async function pair(
  gateway: Gateway,
  code: string,
  key = newKey(),
  over: object = {},
  host = '127.0.0.1',
): Promise<Answer> {
  const ts = new Date(clock.now()).toISOString();
  const sig = sign(null, Buffer.from(`reelhost-pair-v1|${code}|${ts}|${host}`), key).toString('base64url');
  const body = { code, publicKey: key.export({ format: 'jwk' }).x, name: 'edit-3', ts, sig, ...over };
  return await send(`${gateway.url}/v1/pair`, 'POST', body);
}

const databases: readonly (readonly [string, () => Promise<() => Database>])[] = [
  [
    'SQLite',
    async () => {
      const file = join(await scope.tempDir('pairing'), 'gateway.sqlite');
      return () => openSqlite(file);
    },
  ],
  [
    'PostgreSQL',
    async () => {
      const url = await (postgres as PostgresServer).database();
      return () => openPostgres(url);
    },
  ],
];

describe.each(databases)('%s', (name, prepare) => {
  const its = test.runIf(name !== 'PostgreSQL' || requires('postgres'));

  its('an invitation works once, at any gateway of the database, however it is typed', async () => {
    const open = await prepare();
    const [one, other] = [await start(open()), await start(open())];
    const code = await invited(one, 'studio');
    const key = newKey();
    const typed = code.toLowerCase().replace('-', ' ');
    const first = await pair(other, typed, key);
    expect(first).toEqual({ status: 200, body: { deviceId: expect.any(String), orgId: 'studio', filesAt: null } });
    // The answer may have been lost, so the same computer gets it again, for a day.
    aheadMs = 3_600_000;
    expect(await pair(one, code, key)).toEqual(first);
    expect(await pair(one, code)).toMatchObject({ status: 410, body: { error: 'code_used' } });
    const { body } = await send(`${one.url}/internal/v1/devices`, 'GET');
    expect(body['devices']).toMatchObject([{ deviceId: first.body['deviceId'], name: 'edit-3', orgId: 'studio' }]);
  });

  its('of two computers that use one code at the same moment, one is paired', async () => {
    const open = await prepare();
    const both = [await start(open()), await start(open())];
    for (let round = 0; round < 5; round += 1) {
      const code = await invited(both[0] as Gateway);
      const answers = await Promise.all(both.map((gateway) => pair(gateway, code)));
      expect(answers.map(({ status }) => status).sort()).toEqual([200, 410]);
    }
    const { body } = await send(`${both[0]?.url}/internal/v1/devices`, 'GET');
    expect(body['devices']).toHaveLength(5);
  });

  its('a revoked computer does not come back with its old code, but with a new one', async () => {
    const gateway = await start((await prepare())());
    const key = newKey();
    const code = await invited(gateway);
    const id = String((await pair(gateway, code, key)).body['deviceId']);
    expect((await send(`${gateway.url}/internal/v1/devices/${id}`, 'DELETE')).status).toBe(200);
    expect(await pair(gateway, code, key)).toMatchObject({ status: 410, body: { error: 'device_revoked' } });
    expect(await pair(gateway, await invited(gateway), key)).toMatchObject({ status: 200, body: { deviceId: id } });
    const { body } = await send(`${gateway.url}/internal/v1/devices`, 'GET');
    expect(body['devices']).toMatchObject([{ revokedAt: null }]);
  });

  its('an invitation ends after ten minutes', async () => {
    const gateway = await start((await prepare())());
    const [early, late] = [await invited(gateway), await invited(gateway)];
    aheadMs = 590_000;
    expect((await pair(gateway, early)).status).toBe(200);
    aheadMs = 610_000;
    expect(await pair(gateway, late)).toMatchObject({ status: 410, body: { error: 'code_expired' } });
  });
});

describe('an unauthenticated client', () => {
  test('gets ten tries a minute', async () => {
    const gateway = await start(openSqlite(undefined));
    const code = await invited(gateway);
    for (let tries = 0; tries < 10; tries += 1) {
      expect(await pair(gateway, 'AAAA-2222')).toMatchObject({ status: 404, body: { error: 'unknown_code' } });
    }
    expect(await pair(gateway, code)).toMatchObject({ status: 429, body: { error: 'too_many_tries' } });
    aheadMs = 61_000;
    // Good codes are no tries, so a whole room can join.
    for (let count = 0; count < 13; count += 1) expect((await pair(gateway, await invited(gateway))).status).toBe(200);
  });

  test.each([
    ['a key that is not his', { publicKey: newKey().export({ format: 'jwk' }).x }, 400, 'wrong_signature'],
    ['a signature for another code', { code: 'AAAA-2222' }, 400, 'wrong_signature'],
    ['the identity as key', { publicKey: `AQ${'A'.repeat(41)}`, sig: `AQ${'A'.repeat(84)}` }, 400, 'bad_request'],
    ['no key', { publicKey: 'x' }, 400, 'bad_request'],
    ['an old request', { ts: '2020-01-01T00:00:00Z' }, 400, 'clock_skew'],
    ['a name that no database keeps', { name: 'a\0b' }, 400, 'bad_request'],
    ['a large body', { name: 'x'.repeat(5_000) }, 413, 'body_too_large'],
  ])('is refused with %s, and the invitation stays good', async (_what, over, status, error) => {
    const gateway = await start(openSqlite(undefined));
    const code = await invited(gateway);
    expect(await pair(gateway, code, newKey(), over)).toMatchObject({ status, body: { error } });
    expect((await pair(gateway, code)).status).toBe(200);
  });

  test('cannot use a request at another gateway, nor one under a name that the gateway does not know', async () => {
    const gateway = await start(openSqlite(undefined));
    const code = await invited(gateway);
    const elsewhere = await pair(gateway, code, newKey(), {}, 'gateway.example');
    expect(elsewhere).toMatchObject({ status: 400, body: { error: 'wrong_signature' } });
    const named = request(`${gateway.url}/v1/pair`, { method: 'POST', headers: { host: 'gateway.example' } });
    named.end(JSON.stringify({ code, publicKey: newKey().export({ format: 'jwk' }).x, name: 'n', ts: 't', sig: 's' }));
    const [response] = (await once(named, 'response')) as [IncomingMessage];
    response.resume();
    expect(response.statusCode).toBe(421);
  });

  test('has one limit of tries, however many addresses its network has', () => {
    const tries = new Tries(2, 6);
    const addresses = [
      '10.0.0.1',
      '10.0.0.1',
      '10.0.0.2',
      '2001:db8::1',
      '2001:db8::2:1',
      '2001:db8::3',
      'fe80::1%eth0',
    ];
    const outcomes = [...addresses, '10.0.0.3'].map((address) => {
      try {
        tries.take(address, 0);
        return 'taken';
      } catch (cause) {
        return (cause as { code: string }).code;
      }
    });
    expect(outcomes).toEqual([...Array(5).fill('taken'), 'too_many_tries', 'taken', 'too_many_tries']);
    expect(() => tries.take('2001:db8::4', 61_000)).not.toThrow();
  });
});
