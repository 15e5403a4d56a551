import { existsSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { requires, Scope } from '@reelhost/fixtures/harness';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { runSessionOp } from '../session-task.js';
import { flushLater } from './late-flush.js';

const scope = new Scope();
const services = { sessionMaxFiles: 100, sessionQuotaBytes: 1e9 };
const own = { write: async () => ({}) };
let dir: string;
let mark: string;
const op = (name: string) =>
  runSessionOp(own, { op: name, args: { path: 'source' }, session: { dir } }, { timeoutMs: 1e4 }, services);

describe.runIf(requires('linux'))('a late flush', () => {
  beforeEach(async () => {
    dir = await scope.tempDir('session');
    mark = join(dir, '.part-unflushed');
    writeFileSync(join(dir, 'source'), 'video');
  });
  afterEach(() => scope.close());

  it('is for large files and those that follow, and ends before an op that writes', async () => {
    expect([flushLater(dir, 1e6, 100), existsSync(mark)]).toEqual([false, false]);
    expect([flushLater(dir, 1e9, 100), flushLater(dir, 1, 100), existsSync(mark)]).toEqual([true, true, true]);
    await op('write');
    expect(readdirSync(dir)).toEqual(['source']);
  });

  it('of a killed executor is finished by the next one', async () => {
    writeFileSync(mark, `${readFileSync('/proc/sys/kernel/random/boot_id', 'utf8').trim()} other`);
    expect(await op('stat')).toMatchObject({ bytes: 5 });
    expect(readdirSync(dir)).toEqual(['source']);
  });

  it('that a reboot has cut off ends the session', async () => {
    writeFileSync(mark, 'earlier-boot other');
    writeFileSync(join(dir, '.part-pending'), '');
    for (const name of ['read', 'write']) await expect(op(name)).rejects.toMatchObject({ code: 'op_expired' });
    await op('close');
    expect(readdirSync(dir)).toEqual([]);
  });
});
