import { mkdirSync, symlinkSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { expect, it } from 'vitest';
import { dir } from '../../../tests/host.js';
import { scanFolder } from './folder.js';

function put(...names) {
  for (const name of names) {
    mkdirSync(dirname(join(dir, name)), { recursive: true });
    writeFileSync(join(dir, name), name.startsWith('empty') ? '' : 'x');
  }
}

it('takes each file or reports it as skipped, except sidecar files and system files', () => {
  const taken = ['MOV001.MOD', 'a.TOD', 'b.rm', 'day/c.mp4'];
  const named = ['.hidden.mp4', 'd.braw', 'e.mp4.crdownload', 'empty.mp4', 'no-extension', 'photo.jpg'];
  put(...taken, ...named, 'MOV001.MOI', 'a.jpg', 'b.en.srt', 'poster.png', 'Thumbs.db', '.DS_Store', '._a.TOD');
  put(
    ...['#recycle', '$RECYCLE.BIN', 'day/@eaDir', '.Trashes', 'System Volume Information', 'out'].map(
      (at) => `${at}/x.mp4`,
    ),
  );
  symlinkSync('day', join(dir, 'linked'));
  const { files, skipped, links } = scanFolder(dir, join(dir, 'out'), true);
  expect(files.map(({ name }) => name).sort()).toEqual(taken);
  expect(skipped.map(({ file }) => file).sort()).toEqual(named);
  expect(links).toEqual(['linked']);
  const folders = scanFolder(dir, join(dir, 'out'), false).skipped.filter(({ reason }) =>
    reason.includes('--subfolders'),
  );
  expect(folders).toMatchObject([{ file: 'day' }]);
});
