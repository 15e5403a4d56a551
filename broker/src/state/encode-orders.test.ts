/** An encode's files stay exactly as long as its job, however old they are. */
import { mkdirSync, readdirSync, utimesSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { jobFile, listJobFiles, writeLocalOrder } from '@reelhost/daemon/encodes/local-run';
import { awaitedMarker } from '@reelhost/daemon/encodes/output-marks';
import { Scope } from '@reelhost/fixtures/harness';
import { LOCAL_RUN_TASK } from '@reelhost/protocol/internal';
import { afterEach, expect, test } from 'vitest';
import { finishedJob, recordsOf } from '../../tests/journal-rows.js';
import { Journal } from '../journal/journal.js';
import { setOrdersAside } from '../journal/stranded-orders.js';
import { forgetEncode, sweepEncodes } from './encode-orders.js';

const ID = 'a'.repeat(32);
const ALL = ['3.list', 'json', 'marks', 'token'];
const scope = new Scope();
afterEach(() => scope.close());

async function folderWith(stored = null, isOld = true) {
  const dir = await scope.tempDir('orders');
  writeLocalOrder(dir, ID, { schema: 'reelhost.run/1', argv: ['-f', 'concat', '-i', jobFile(dir, ID, '3.list')] });
  for (const kind of ['3.list', 'marks', 'token']) writeFileSync(jobFile(dir, ID, kind), '');
  if (isOld) for (const { path } of listJobFiles(dir)) utimesSync(path, 1e9, 1e9);
  const journal = new Journal(':memory:', 'normal');
  scope.defer('journal', () => journal.close());
  if (stored === 'expired') journal.commit({ ...recordsOf([finishedJob(1, 9, { id: ID })]), tombstones: [ID] });
  else if (stored !== null) journal.commit(recordsOf([finishedJob(1, 9, { id: ID, ...stored })]));
  return { dir, journal, left: () => listJobFiles(dir).map(({ id, kind }) => kind || id) };
}

test.each([
  ['is unknown', null, true, ['marks']],
  ['is being submitted', null, false, ALL],
  ['was removed', 'expired', true, ['marks']],
  ['has succeeded', { state: 'completed', failure: null }, true, ['3.list', 'json', 'marks']],
  ['was cancelled', { state: 'cancelled', failure: null }, true, ALL],
])('a sweep keeps only what is needed for a job that %s', async (_, stored, isOld, expected) => {
  const { dir, journal, left } = await folderWith(stored, isOld);
  sweepEncodes(dir, journal, { jobs: [] });
  expect(left().sort()).toEqual(expected);
});

test('an unfinished encode keeps its files, and any folder of pipes', async () => {
  const { dir, journal, left } = await folderWith();
  mkdirSync(join(dir, 'orders/pipes-x'));
  utimesSync(join(dir, 'orders/pipes-x'), 1e9, 1e9);
  sweepEncodes(dir, journal, { jobs: [{ id: ID, definition: { task: LOCAL_RUN_TASK } }] });
  expect(left().sort()).toEqual([...ALL, 'pipes-x'].sort());
  sweepEncodes(dir, journal, { jobs: [] });
  expect(left()).toEqual(['marks']);
});

test.each([
  [false, []],
  [true, ['marks']],
])('retention leaves the fingerprints only for a watch that awaits the job (%s)', async (isAwaited, expected) => {
  const { dir, left } = await folderWith();
  mkdirSync(dirname(awaitedMarker(dir, ID)));
  if (isAwaited) writeFileSync(awaitedMarker(dir, ID), '');
  forgetEncode(dir, ID);
  expect(left()).toEqual(expected);
});

test('the order of a job that a damaged journal has lost is set aside', async () => {
  const { dir, left } = await folderWith();
  setOrdersAside(dir, 'STAMP');
  expect(left()).toEqual(['marks']);
  expect(readdirSync(join(dir, 'orders.damaged-STAMP'))).toHaveLength(3);
});
