/** What a delivery does to the files that are in the place of its outputs. */
import * as fs from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { keptTexts } from '@reelhost/fixtures/harness';
import { expect, onTestFinished, test } from 'vitest';
import { Delivery } from './delivery.js';
import { replacingMode } from './existing-file.js';

type Files = Record<string, string>;

function folderWith(files: Files) {
  const dir = fs.realpathSync(fs.mkdtempSync(join(tmpdir(), 'existing-')));
  onTestFinished(() => fs.rmSync(dir, { recursive: true }));
  const at = (name: string) => join(dir, name);
  for (const [name, text] of Object.entries(files)) fs.writeFileSync(at(name), text);
  async function deliver(out: string, outputs: Files, replace?: boolean, input = 'shop.db') {
    const delivery = new Delivery(at(out), at(input), { jobId: crypto.randomUUID(), task: 't' }, replace);
    await delivery.prepare();
    const waiting = await delivery.open();
    for (const [name, text] of Object.entries(outputs)) fs.writeFileSync(join(waiting, name), text);
    return delivery.commit().finally(() => delivery.discard());
  }
  const names = () => fs.readdirSync(dir).filter((name) => fs.statSync(at(name)).isFile());
  const texts = () => names().map((name) => [name, fs.readFileSync(at(name), 'utf8')]);
  const read = () => ({ ...Object.fromEntries(texts()), ...keptTexts(dir) });
  return { at, deliver, read };
}

const PROTECTED = [
  ['shop.db-wal', 'shop', 0o644, true, 'declare it as an input'],
  ['shop.db-shm', 'shop', 0o644, true, 'declare it as an input'],
  ['shop.db-journal', 'shop', 0o644, undefined, 'declare it as an input'],
  ['shop.db.wal', 'shop.db', 0o644, true, 'remove it if it is an earlier output'],
  ['shop.db.enc', 'shop.db', 0o644, false, 'replace = false'],
  ['shop.db-wal', 'shop.db', 0o644, undefined, 'declare it as an input'],
  ['shop.txt', 'shop', 0o444, true, 'read-only'],
  ['shop.txt', 'shop', 0o644, false, 'replace = false'],
] as const;

test.each(PROTECTED)('%s blocks out=%s (mode %d, replace %s)', async (name, out, mode, replace, advice) => {
  const before = { 'shop.db': 'db', [name]: 'old' };
  const { at, deliver, read } = folderWith(before);
  fs.chmodSync(at(name), mode);
  await expect(deliver(out, { [`${out}+first`]: 'new', [name]: 'new' }, replace)).rejects.toMatchObject({
    code: 'output_blocked',
    message: expect.stringContaining(advice),
  });
  expect(read()).toEqual(before);
});

test.each(PROTECTED)('an equal %s keeps its inode (out=%s, mode %d, replace %s)', async (name, out, mode, replace) => {
  const { at, deliver, read } = folderWith({ 'shop.db': 'db', [name]: '' });
  fs.chmodSync(at(name), mode);
  const { ino } = fs.statSync(at(name));
  expect(await deliver(out, { [name]: '', 'shop.db.csv': 'new' }, replace)).toEqual([]);
  expect([fs.statSync(at(name)).ino, read()['shop.db.csv']]).toEqual([ino, 'new']);
});

test.each(['shop', 'link'])('an input that is a link protects %s.db-wal', async (out) => {
  const { at, deliver } = folderWith({ 'shop.db': 'db', [`${out}.db-wal`]: 'row' });
  fs.symlinkSync('shop.db', at('link.db'));
  await expect(deliver(out, { [`${out}.db-wal`]: '' }, true, 'link.db')).rejects.toThrow('may belong to the input');
});

test.each([true, undefined])('an equal file that is named after the input stays (replace %s)', async (replace) => {
  const before = { 'shop.db': 'db', 'shop.db.enc': 'same' };
  const { at, deliver, read } = folderWith(before);
  const { ino } = fs.statSync(at('shop.db.enc'));
  expect(await deliver('shop.db', { 'shop.db.enc': 'same' }, replace)).toEqual([]);
  expect([fs.statSync(at('shop.db.enc')).ino, read()]).toEqual([ino, before]);
});

test('replace = true needs no backup of a file that is named after the input', async () => {
  const { deliver, read } = folderWith({ 'shop.db': 'db', 'shop.db.gz': 'old' });
  expect(await deliver('shop.db', { 'shop.db.gz': 'new' }, true)).toEqual([]);
  expect(read()).toEqual({ 'shop.db': 'db', 'shop.db.gz': 'new' });
});

test('a pattern for several outputs matches no backup, even if only one of them has changed', async () => {
  const before = { 'shop.db': 'db', 'shop.db.north': 'old', 'shop.db.south': 'same' };
  const { deliver, read } = folderWith(before);
  const outputs = { 'shop.db.north': 'new', 'shop.db.south': 'same' };
  expect(await deliver('shop.db', outputs)).toEqual([
    expect.stringMatching(/\(backup: .reelhost-kept-\d+\/lasting\/shop.db.north.~\d+~\)/),
  ]);
  expect(read()).toEqual({ ...before, ...outputs, 'lasting/shop.db.north.~1~': 'old' });
});

test("a file is kept beside its output if the kept folder's name is taken, and the job succeeds", async () => {
  const { deliver, read } = folderWith({
    'shop.db': 'db',
    'all.zip': 'old',
    [`.reelhost-kept-${process.getuid()}`]: '',
  });
  const [warning] = await deliver('all.zip', { 'all.zip': 'new' });
  const copy = /backup: (\.reelhost-all\.zip\.~\d+~)\)/.exec(warning)?.[1];
  expect(read()).toMatchObject({ 'all.zip': 'new', [copy]: 'old' });
});

test('an out that is longer than the input replaces its file, which stays private', async () => {
  const { at, deliver, read } = folderWith({ 'shop.db': 'db', 'shop.db.gz': 'old' });
  fs.chmodSync(at('shop.db.gz'), 0o600);
  expect(await deliver('shop.db.gz', { 'shop.db.gz': 'new' }, true)).toEqual([]);
  expect([read()['shop.db.gz'], fs.statSync(at('shop.db.gz')).mode & 0o777]).toEqual(['new', 0o600]);
});

test('without the key, one warning names the files whose bytes have changed', async () => {
  const long = 'x'.repeat(600_000);
  const { at, deliver, read } = folderWith({ a1: 'old', a2: `${long}1`, a3: long });
  fs.utimesSync(at('a3'), 1, 1);
  const outputs = { a1: 'newer', a2: `${long}2`, a3: long, a4: 'new' };
  expect(await deliver('a', outputs)).toEqual([
    expect.stringMatching(/^replaced a1 \(backup: \S+\), a2 \(backup: \S+\) in .*replace = true/),
  ]);
  expect(Object.keys(read())).toEqual([...Object.keys(outputs), 'lasting/a1.~1~', 'lasting/a2.~1~']);
  expect(read()).toMatchObject(outputs);
  expect(fs.statSync(at('a3')).mtimeMs).toBeGreaterThan(1_000);
});

test.each([
  [undefined, 'warned'],
  [false, 'output_blocked'],
])('of four jobs that end together with one out and replace = %s, three are %s', async (replace, end) => {
  const { deliver, read } = folderWith({});
  const ends = ['1', '2', '3', '4'].map((text) =>
    deliver('a', { a1: text, a2: text }, replace).then(
      (warnings) => (warnings.length > 0 ? 'warned' : 'done'),
      ({ code }) => code,
    ),
  );
  expect((await Promise.all(ends)).sort()).toEqual(['done', end, end, end]);
  expect(read()['a1']).toBe(read()['a2']);
});

test.each([
  ['644', '640', '640'],
  ['644', '664', '664'],
  ['644', '755', '644'],
  ['755', '640', '750'],
  ['755', '711', '711'],
  ['600', '644', '600'],
  ['700', '644', '700'],
  ['640', '664', '660'],
])('mode %s in place of %s becomes %s', (own, replaced, expected) => {
  expect(replacingMode(Number.parseInt(own, 8), Number.parseInt(replaced, 8)).toString(8)).toBe(expected);
});
