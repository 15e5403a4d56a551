import { execFileSync } from 'node:child_process';
import * as fs from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { requires } from '@reelhost/fixtures/harness';
import { beforeEach, expect, test } from 'vitest';
import { keptFolderIn, makeKeptFolder } from './kept-folder.js';

let parent: string;
beforeEach(() => {
  parent = fs.mkdtempSync(join(tmpdir(), 'kept-'));
  return () => fs.rmSync(parent, { recursive: true });
});

test('the folder is named after the user, and is private also after a chmod', () => {
  const path = join(parent, `.reelhost-kept-${process.getuid()}`);
  expect(makeKeptFolder(parent)).toBe(path);
  expect(fs.statSync(path).mode & 0o777).toBe(0o700);
  fs.chmodSync(path, 0o755);
  makeKeptFolder(parent);
  expect(fs.statSync(path).mode & 0o777).toBe(0o700);
});

test('git adds nothing of the folder, also of one that an earlier release has made', () => {
  fs.mkdirSync(join(keptFolderIn(parent), 'lasting'), { recursive: true });
  for (const name of ['result', `${keptFolderIn('.')}/lasting/copy`]) fs.writeFileSync(join(parent, name), '');
  makeKeptFolder(parent);
  const added = execFileSync('sh', ['-ec', 'git init -q; git add -A; git ls-files'], { cwd: parent, encoding: 'utf8' });
  expect(added).toBe('result\n');
});

test('a missing parent is not created', () => {
  expect(() => makeKeptFolder(join(parent, 'disk'))).toThrow('ENOENT');
  expect(fs.readdirSync(parent)).toEqual([]);
});

test('a link in its place is refused', () => {
  fs.symlinkSync('.', keptFolderIn(parent));
  expect(() => makeKeptFolder(parent)).toThrow('is not a folder of this user');
});

test.runIf(requires('root'))("another user's folder is refused", () => {
  fs.chownSync(makeKeptFolder(parent), 65534, 65534);
  expect(() => makeKeptFolder(parent)).toThrow('is not a folder of this user');
  expect(fs.readdirSync(parent)).toEqual(['.reelhost-kept-0']);
});
