import { existsSync, writeFileSync } from 'node:fs';
import { jobFile, openOrders } from '@reelhost/daemon/encodes/local-run';
import { outputDirOf } from '@reelhost/daemon/output/pieces';
import { readOutput } from '@reelhost/daemon/output/reader';
import { OutputWriter } from '@reelhost/daemon/output/writer';
import { Scope } from '@reelhost/fixtures/harness';
import { afterEach, expect, test } from 'vitest';
import { migrateEncodeLogs } from './old-encode-logs.js';

const ID = 'a'.repeat(32);
const scope = new Scope();
afterEach(() => scope.close());

async function stored(state = 'completed', queue = 'default') {
  const dir = await scope.tempDir();
  openOrders(dir);
  const write = (log) => writeFileSync(jobFile(dir, ID, 'log'), log);
  write('one\ntwo\n');
  const journal = { findJob: () => ({ state, attempt: 1, definition: { queue } }) };
  const text = (stream) =>
    [...readOutput(outputDirOf(dir), ID)].flatMap((part) => (part.stream === stream ? `${part.bytes}` : [])).join('');
  const migrate = (reserve = 0) => migrateEncodeLogs(dir, journal, reserve);
  return { dir, write, text, migrate, isLeft: () => existsSync(jobFile(dir, ID, 'log')) };
}

test('both streams move into the output once, also if the migration is interrupted', async () => {
  const { dir, write, text, migrate, isLeft } = await stored();
  write('one\n');
  await migrate();
  write('one\ntwo\n');
  writeFileSync(jobFile(dir, ID, 'stdout'), 'media');
  await migrate();
  expect([text('stderr'), text('stdout'), isLeft()]).toEqual(['one\ntwo\n', 'media', false]);
});

test('a full disk keeps the log for the next start', async () => {
  const { text, migrate } = await stored();
  await expect(migrate(2 ** 60)).rejects.toThrow('is full');
  await migrate();
  expect(text('stderr')).toBe('one\ntwo\n');
});

test.each([
  ['executing', 'default'],
  ['completed', `part-of:${'b'.repeat(32)}`],
])('the log of a job that is %s in the queue %s stays for its executor', async (state, queue) => {
  const { migrate, isLeft } = await stored(state, queue);
  await migrate();
  expect(isLeft()).toBe(true);
});

test('an old log does not replace the output of a later run', async () => {
  const { dir, text, migrate } = await stored();
  await expect(migrate(2 ** 60)).rejects.toThrow();
  const limits = { maxOutputBytes: 1_024, hostReserveBytes: 0 };
  new OutputWriter(outputDirOf(dir), { jobId: ID, executionId: 'later1', attempt: 1 }, limits).write(
    'stderr',
    Buffer.from('new'),
  );
  await migrate();
  expect(text('stderr')).toBe('new');
});
