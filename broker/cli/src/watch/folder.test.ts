import { closeSync, linkSync, mkdirSync, openSync, symlinkSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { requires } from '@reelhost/fixtures/harness';
import { expect, it, onTestFinished, vi } from 'vitest';
import { dir } from '../../tests/host.js';
import { scanFolder, writtenByLsof, writtenNow } from './folder.js';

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

it.runIf(requires('linux'))('finds a writer under any of its names, and no reader', async () => {
  put('in/own.mov', 'in/linked.mov', 'in/read.mov', 'read.mov');
  linkSync(join(dir, 'in/linked.mov'), join(dir, 'download'));
  const modes = { 'in/own.mov': 'a', download: 'r+', 'in/read.mov': 'r', 'read.mov': 'a' };
  for (const [name, mode] of Object.entries(modes)) {
    const descriptor = openSync(join(dir, name), mode);
    onTestFinished(() => closeSync(descriptor));
  }
  const written = await writtenNow(scanFolder(join(dir, 'in'), '', false).files);
  expect([...written].sort()).toEqual([join(dir, 'in/linked.mov'), join(dir, 'in/own.mov')]);
});

it.runIf(requires('program:lsof'))("lsof finds a writer even if it escapes the file's name", async () => {
  put('März.mov', 'read.mov');
  vi.stubEnv('LC_ALL', 'C');
  const open = [openSync(join(dir, 'März.mov'), 'a'), openSync(join(dir, 'read.mov'), 'r')];
  onTestFinished(() => {
    vi.unstubAllEnvs();
    for (const descriptor of open) closeSync(descriptor);
  });
  expect([...(await writtenByLsof(scanFolder(dir, '', false).files))]).toEqual([join(dir, 'März.mov')]);
});
