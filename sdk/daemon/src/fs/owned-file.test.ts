/** A configuration of another user, or one that others can write, is not read. */

import { chmodSync, chownSync, lchownSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { requires } from '@reelhost/fixtures/harness';
import { afterAll, expect, test, vi } from 'vitest';
import { readOwnedFile, readSecretFile } from './owned-file.js';

const folder = mkdtempSync(join(tmpdir(), 'rh-owned-'));
const path = join(folder, 'config.toml');
afterAll(() => rmSync(folder, { recursive: true }));

test('reads a file of this user, also through a link of this user', () => {
  writeFileSync(path, 'x = 1');
  symlinkSync(path, join(folder, 'link'));
  expect(readOwnedFile(join(folder, 'link'))).toBe('x = 1');
  chmodSync(path, 0o666);
  expect(() => readOwnedFile(path)).toThrow(`can be written by other users (mode 0666): chmod go-w ${path}`);
});

test.each([0o640, 0o604, 0o644])('a secret that others can read (%o) is not read', (mode) => {
  writeFileSync(path, 'secret');
  chmodSync(path, mode);
  expect(readOwnedFile(path)).toBe('secret');
  expect(() => readSecretFile(path)).toThrow(
    `can be read by other users (mode 0${mode.toString(8)}): chmod 600 ${path}`,
  );
  chmodSync(path, 0o600);
  expect(readSecretFile(path)).toBe('secret');
});

test.runIf(requires('root'))("reads root's secret that a group of this user may read, but not one for all", () => {
  writeFileSync(path, 'secret');
  vi.spyOn(process, 'getuid').mockReturnValue(1000);
  chmodSync(path, 0o440);
  expect(readSecretFile(path)).toBe('secret');
  chmodSync(path, 0o444);
  expect(() => readSecretFile(path)).toThrow(`can be read by other users (mode 0444): chmod 640 ${path}`);
  vi.restoreAllMocks();
});

test.runIf(requires('root'))('refuses a file, and a link, of another user', () => {
  chmodSync(path, 0o644);
  const link = join(folder, 'foreign-link');
  symlinkSync(path, link);
  lchownSync(link, 65_534, 65_534);
  expect(() => readOwnedFile(link)).toThrow(expect.objectContaining({ code: 'file_forbidden' }));
  chownSync(path, 65_534, 65_534);
  expect(() => readOwnedFile(path)).toThrow('belongs to user 65534 (mode 0644)');
});
