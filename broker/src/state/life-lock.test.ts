/** The lock for life: one holder, however its file is treated, and nothing of other users is followed or written. */
import { chmodSync, chownSync, mkdtempSync, readFileSync, rmSync, statSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { LifeLock, LockedError } from '@reelhost/daemon/fs/life-lock';
import { requires } from '@reelhost/fixtures/harness';
import SQLite from 'better-sqlite3';
import { afterEach, beforeEach, expect, test } from 'vitest';

const open = (path: string): SQLite.Database => new SQLite(path, { timeout: 0, fileMustExist: true });
const isRoot = requires('root');
let folder = '';
let path = '';
beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'rh-lock-'));
  path = join(folder, 'x.lock');
});
afterEach(() => rmSync(folder, { recursive: true }));

test('has one holder, and names that holder and the time at which it took the lock', () => {
  const lock = LifeLock.take(path, open);
  expect(() => LifeLock.take(path, open)).toThrow(
    expect.objectContaining({
      name: 'LockedError',
      pid: process.pid,
      message: expect.stringMatching(
        new RegExp(`^already running \\(pid ${process.pid}\\) since 2\\d{3}-.+Z: ${path} is locked$`),
      ),
    }),
  );
  lock.release();
  LifeLock.take(path, open).release();
  expect(statSync(path).mode & 0o777).toBe(0o600);
});

test('is taken again when its file was removed, unless another process was faster', () => {
  const lock = LifeLock.take(path, open);
  expect(lock.restore()).toBe(false);
  rmSync(path);
  expect(lock.inPlace).toBe(false);
  expect(lock.restore()).toBe(true);
  expect(lock.inPlace).toBe(true);
  expect(() => LifeLock.take(path, open)).toThrow(LockedError);
  rmSync(path);
  const other = LifeLock.take(path, open);
  expect(() => lock.restore()).toThrow(LockedError);
  lock.release();
  other.release();
});

test('follows no link, neither for the lock nor for the note', () => {
  const precious = join(folder, 'precious');
  writeFileSync(precious, 'precious');
  symlinkSync(precious, `${path}.pid`);
  LifeLock.take(path, open).release();
  expect(readFileSync(precious, 'utf8')).toBe('precious');
  expect(readFileSync(`${path}.pid`, 'utf8')).toMatch(/^\d+\n/);
  rmSync(path);
  symlinkSync(precious, path);
  expect(() => LifeLock.take(path, open)).toThrow(`${path} is not a file`);
  expect(readFileSync(precious, 'utf8')).toBe('precious');
});

test('refuses a link in the place of the journal that SQLite keeps beside the lock', () => {
  const precious = join(folder, 'precious');
  writeFileSync(precious, 'precious');
  symlinkSync(precious, `${path}-journal`);
  expect(() => LifeLock.take(path, open)).toThrow(`${path}-journal is not a file`);
  expect(readFileSync(precious, 'utf8')).toBe('precious');
});

test.runIf(isRoot)('is not taken on a file that another user owns or can write', () => {
  chmodSync(folder, 0o1777);
  writeFileSync(path, '');
  chownSync(path, 65_534, 65_534);
  expect(() => LifeLock.take(path, open)).toThrow(expect.objectContaining({ code: 'lock_forbidden' }));
  expect(() => LifeLock.take(path, open)).toThrow('belongs to user 65534 (mode 0644)');
  chownSync(path, 0, 0);
  chmodSync(path, 0o666);
  expect(() => LifeLock.take(path, open)).toThrow(`chmod go-w ${path}`);
});
