import { mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { listenForOwner } from './owner-socket.js';

it('keeps the socket of a gateway with the same process id, and removes a dead one whose id is in use', async () => {
  const dir = mkdtempSync(join(tmpdir(), 'rh-owner-'));
  onTestFinished(() => rmSync(dir, { recursive: true }));
  writeFileSync(join(dir, 'gateway.1.sock'), '');
  const servers = [await listenForOwner(dir, () => undefined), await listenForOwner(dir, () => undefined)];
  const names = new Set(readdirSync(dir));
  for (const server of servers) server.close();
  expect(names).toEqual(new Set([`gateway.${process.pid}.sock`, `gateway.${process.pid + 1}.sock`]));
});
