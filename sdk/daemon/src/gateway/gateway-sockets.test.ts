import { mkdtempSync, rmSync, utimesSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, expect, it } from 'vitest';
import { gatewaySocketOf, gatewaySocketsIn } from './gateway-sockets.js';

const dir = mkdtempSync(join(tmpdir(), 'rh-sockets-'));
afterEach(() => rmSync(dir, { recursive: true, force: true }));

it('lists the newest gateway first, and ignores other files', () => {
  for (const [at, pid] of [7, 9, 8].entries()) {
    writeFileSync(gatewaySocketOf(dir, pid), '');
    utimesSync(gatewaySocketOf(dir, pid), at, at);
  }
  for (const name of ['gateway.sqlite', 'gateway.x.sock', 'gateway.1.sock.old']) writeFileSync(join(dir, name), '');
  expect(gatewaySocketsIn(dir).map(({ pid }) => pid)).toEqual([8, 9, 7]);
});

it('a path that the system would cut is refused', () => {
  expect(() => gatewaySocketOf(`/${'x'.repeat(100)}`, 1)).toThrow('--state-dir');
});
