/** The reserve says why it cannot be made, when that is not for lack of space. */
import { mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { RawPeer } from '@reelhost/conformance';
import { BrokerHome } from '@reelhost/fixtures/harness';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { SpaceReserve } from './space-reserve.js';

let directory: string;
beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'rhr-'));
});
afterEach(() => rmSync(directory, { recursive: true, force: true }));

test('the reserve reports a directory that blocks its file, and is taken once that is removed', () => {
  const reserve = new SpaceReserve(join(directory, 'r'), 4096, 0);
  mkdirSync(join(directory, 'r.new'));
  expect(() => reserve.take()).toThrow('EISDIR');
  expect(reserve.missingBytes()).toBe(0);
  rmSync(join(directory, 'r.new'), { recursive: true });
  expect(reserve.take()).toBe(true);
});

test("a broker names what blocks the reserve's file instead of reporting a full disk", async () => {
  const home = new BrokerHome();
  try {
    mkdirSync(join(home.stateDir, 'space-reserve.new'), { recursive: true });
    const broker = await home.start();
    expect(await broker.event('broker.degraded')).toMatchObject({
      code: 'journal_error',
      reason: expect.stringContaining('space-reserve.new'),
    });
    const client = await RawPeer.client(home.socket);
    expect(await client.request('enqueue', { task: 'none', args: {} })).toMatchObject({
      error: { code: 'unavailable', reason: 'journal_error' },
    });
    await client.close();
  } finally {
    await home.close();
  }
});
