import * as fs from 'node:fs';
import { tmpdir } from 'node:os';
import { requires } from '@reelhost/fixtures/harness';
import { describe, expect, onTestFinished, test } from 'vitest';
import { PublicCopy } from './private-settings.js';

function setUp() {
  const root = fs.realpathSync(fs.mkdtempSync(`${tmpdir()}/etc-`));
  onTestFinished(() => fs.rmSync(root, { recursive: true }));
  const copy = new PublicCopy(`${root}/etc`, `${root}/store`);
  const [real, copied] = [`${root}/etc`, copy.path].map((top) => (name) => Buffer.from(`${top}/${name}`, 'latin1'));
  /** Makes a file, or a folder if there is no text. */
  const put = (name, mode, text) => {
    if (text === undefined) fs.mkdirSync(real(name));
    else fs.writeFileSync(real(name), text);
    fs.chmodSync(real(name), mode);
  };
  put('', 0o755);
  const update = () => copy.update().map((route) => route.real.slice(`${root}/etc/`.length));
  return { root, real, copied, put, update };
}

describe.runIf(requires('linux'))('the public copy', () => {
  test('follows every change, and rewrites nothing else', () => {
    const { root, real, copied, put, update } = setUp();
    for (const name of ['same', 'edited', 'closed', 'removed', 'folder']) put(name, 0o644, 'old');
    for (const name of ['shut', 'link']) put(name, 0o755);
    put('shut/a', 0o644, 'old');
    put('opened', 0o600, 'old');
    fs.symlinkSync('same', real('moved'));
    expect(update()).toEqual(['opened']);
    const { ino } = fs.statSync(copied('same'));

    put('edited', 0o755, 'newer');
    put('closed', 0o600, 'secret');
    fs.chmodSync(real('opened'), 0o644);
    fs.chmodSync(real('shut'), 0o700);
    for (const name of ['removed', 'folder', 'link', 'moved']) fs.rmSync(real(name), { recursive: true });
    put('folder', 0o755);
    put('folder/a', 0o644, 'inner');
    for (const name of ['link', 'moved']) fs.symlinkSync('edited', real(name));
    expect(update().sort()).toEqual(['closed', 'shut']);
    const texts = ['edited', 'opened', 'folder/a', 'link', 'moved'].map((name) =>
      fs.readFileSync(copied(name), 'utf8'),
    );
    expect(texts).toEqual(['newer', 'old', 'inner', 'newer', 'newer']);
    expect(fs.statSync(copied('edited')).mode & 0o777).toBe(0o755);
    expect(fs.statSync(copied('closed')).size).toBe(0);
    expect(fs.readdirSync(copied('shut'))).toEqual([]);
    expect(fs.existsSync(copied('removed'))).toBe(false);
    expect(fs.statSync(copied('same')).ino).toBe(ino);
    expect(fs.readdirSync(`${root}/store`)).toEqual(['etc']);
  });

  test('treats paths that are not UTF-8 like any others', () => {
    const { real, copied, put, update } = setUp();
    put('cl\xe9s', 0o755);
    put('cl\xe9s/\xe0', 0o644, 'public');
    put('cl\xe9s/key', 0o600, 'secret');
    expect(update()).toEqual([]);
    expect(fs.readFileSync(copied('cl\xe9s/\xe0'), 'utf8')).toBe('public');
    expect(fs.statSync(copied('cl\xe9s/key')).size).toBe(0);
    fs.rmSync(real('cl\xe9s'), { recursive: true });
    update();
    expect(fs.readdirSync(copied(''))).toEqual([]);
  });
});
