/** Which marks a name keeps from its earlier versions. */
import fs, { linkSync, rmSync, writeFileSync } from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { join } from 'node:path';
import { fileMark } from '@reelhost/daemon/encodes/local-run';
import { expect, it, onTestFinished, vi } from 'vitest';
import { dir } from '../../../tests/host.js';
import { fingerprintsAfter } from './result-fingerprints.js';

const NONE = { results: [] };
const marksOf = (...names) => names.map((name) => fileMark(join(dir, name)));
let size = 10;

/** Replaces the files `list`, `0`, `1` and so on. Each has a size of its own, and thus a mark of its own. */
function deliver(earlier, segments, { head = '#EXTM3U', wasOfAnother = false } = {}) {
  const names = ['list', ...Array.from({ length: segments }, (_, at) => String(at))];
  for (const name of names) {
    rmSync(join(dir, name), { force: true });
    writeFileSync(join(dir, name), (name === 'list' ? head : '').padEnd(size++));
  }
  const outputs = names.map((name) => ({ path: join(dir, name) }));
  return fingerprintsAfter(earlier, marksOf(...names), { outputs }, wasOfAnother);
}

it('keeps no earlier fingerprint without a playlist', () => {
  expect(deliver(deliver(NONE, 3), 1, { head: 'text' })).toEqual({ results: marksOf('list', '0') });
});

it('keeps one fingerprint for each file, however many versions a playlist has had', () => {
  const marks = [3, 1, 3, 2, 1].reduce((earlier, segments) => deliver(earlier, segments), NONE);
  expect(marks).toEqual({ results: marksOf('list', '0', '1', '2') });
});

it('drops the fingerprints of backups, and of segments that were removed or edited', () => {
  const first = deliver(NONE, 4);
  linkSync(join(dir, '0'), join(dir, '0.~1~'));
  rmSync(join(dir, '1'));
  writeFileSync(join(dir, '2'), 'edited');
  expect(deliver(first, 1)).toEqual({ results: marksOf('list', '0', '3') });
});

it("remembers that another file's segments need a backup until they are replaced", () => {
  const second = deliver(deliver(NONE, 3), 1, { wasOfAnother: true });
  expect(second.inherited).toEqual(marksOf('1', '2'));
  expect(deliver(second, 2).inherited).toEqual(marksOf('2'));
});

it('lists a large folder once for several jobs, and still keeps the segments that each has left', () => {
  vi.useFakeTimers({ toFake: ['setTimeout'] });
  onTestFinished(() => void vi.useRealTimers());
  for (let at = 0; at < 1_100; at += 1) writeFileSync(join(dir, `other${at}.ts`), '');
  const readdirSync = vi.spyOn(fs, 'readdirSync');
  syncBuiltinESMExports();
  onTestFinished(() => {
    readdirSync.mockRestore();
    syncBuiltinESMExports();
  });
  const { results } = [2, 1, 4, 1].reduce((earlier, segments) => deliver(earlier, segments), NONE);
  expect(results).toEqual(expect.arrayContaining(marksOf('list', '0', '1', '2', '3')));
  expect(readdirSync).toHaveBeenCalledTimes(1);
});
