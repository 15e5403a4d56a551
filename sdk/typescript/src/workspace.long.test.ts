import { mkdirSync, mkdtempSync, realpathSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { Workspace } from './workspace.js';

let base = '';
let dir = '';
let workspace: Workspace;
beforeEach(() => {
  base = realpathSync(mkdtempSync(join(tmpdir(), 'rh-ws-')));
  dir = join(base, 'session');
  mkdirSync(join(dir, 'sub'), { recursive: true });
  writeFileSync(join(base, 'outside'), 'secret');
  writeFileSync(join(dir, 'in.mp4'), 'video');
  writeFileSync(join(dir, 'sub', 'a.txt'), 'a');
  workspace = new Workspace(dir);
});
afterEach(() => rmSync(base, { recursive: true, force: true }));

const _REFUSED: readonly (readonly [string, unknown])[] = [
  ['an empty path', ''],
  ['a number', 7],
  ['nothing', undefined],
  ['an absolute path', '/etc/passwd'],
  ['a parent', '../outside'],
  ['a parent in the middle', 'sub/../in.mp4'],
  ['a parent at the end', 'sub/..'],
  ['a NUL', 'a\0b'],
  ['a line break', 'a\nb'],
  ['an escape character', 'a\u001b[31m'],
  ['a C1 control', 'a\u0085b'],
  ['a line separator', 'a\u2028b'],
  ['a right-to-left override', 'a\u202egpj.exe'],
  ['an isolate', 'a\u2066b'],
  ['a right-to-left mark', 'a\u200fb'],
  ['a zero-width space', 'a\u200bb'],
  ['a joiner where nothing joins', '.\u200d./x'],
  ['a character that some disks leave out', '..\u206a/x'],
  ['a byte order mark', '\ufeffa'],
  ['half a surrogate pair', 'a\ud800'],
  ['a backslash', 'sub\\a.txt'],
  ['a drive', 'C:/windows'],
  ['a drive-relative path', 'C:a'],
  ['a UNC path', '\\\\host\\share'],
  ['a UNC path with slashes', '//host/share'],
  ['a stream', 'in.mp4:hidden'],
  ['a URL', 'file:///etc/passwd'],
  ['a protocol of ffmpeg', 'concat:a|b'],
  ['a home directory', '~/x'],
  ['an option', '-i'],
  ['an encoded parent', '%2e%2e/outside'],
  ['an encoded slash', 'a%2Fb'],
  ['an encoded backslash', 'a%5cb'],
  ['a doubly encoded dot', '%252e'],
  ['an encoded NUL', 'a%00'],
  ['full-width dots', '\uff0e\uff0e/outside'],
  ['a two dot leader', '\u2025/outside'],
  ['a full-width slash', 'a\uff0fb'],
  ['a full-width backslash', 'a\uff3cb'],
  ['a full-width colon', 'c\uff1aa'],
  ['a trailing blank', 'a '],
  ['a trailing no-break space', 'a\u00a0'],
  ['a component of 256 bytes', 'x'.repeat(256)],
  ['a path of 1,025 bytes', `${'x/'.repeat(512)}x`],
];

const _ACCEPTED = [
  ...[
    'in.mp4',
    './in.mp4',
    'sub//a.txt',
    'sub/./a.txt',
    'v1.2..final.mp4',
    '.hidden',
    'Ünïcode 名前.mp4',
    'a b.mp4',
    '100%.mp4',
  ],
  ...[
    'CON',
    'aux.wav',
    'nul.txt',
    'com1/LPT\u00b9',
    'Vol. 1./a.mp4',
    ' a',
    '100%25.mp4',
    'clip (1) [x] {y} #z!.mp4',
    'x'.repeat(255),
    'a-b',
    '…a',
    'ﬁle.txt',
  ],
];

it('a file is not read from outside while somebody swaps files for links', async () => {
  let swapping = true;
  const swap = (async () => {
    for (let turn = 0; swapping; turn += 1) {
      rmSync(join(dir, 'sub'), { recursive: true, force: true });
      if (turn % 2 === 0) symlinkSync(base, join(dir, 'sub'));
      else {
        mkdirSync(join(dir, 'sub'));
        writeFileSync(join(dir, 'sub', 'outside'), 'mine');
      }
      await new Promise((resolve) => setImmediate(resolve));
    }
  })();
  try {
    for (let attempt = 0; attempt < 3_000; attempt += 1) {
      try {
        const handle = await workspace.openForReading('sub/outside');
        const text = await handle.readFile('utf8').finally(() => handle.close());
        expect(text === 'mine' || text === '').toBe(true);
      } catch (error) {
        expect(error).toMatchObject({ code: expect.stringMatching(/^(invalid_path|ENOENT)$/) });
      }
    }
  } finally {
    swapping = false;
    await swap;
  }
});
