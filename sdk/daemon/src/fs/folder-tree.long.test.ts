import { execFileSync, spawn } from 'node:child_process';
import {
  chmodSync,
  existsSync,
  lstatSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { SharedBuild } from '@reelhost/fixtures/harness';
import { afterAll, afterEach, beforeEach, describe, expect, it } from 'vitest';
import { emptyFolder, removeTree, walkTree } from './folder-tree.js';
import { walkOwnTree } from './tree-walk.js';

const build = new SharedBuild();
afterAll(() => build.close());
let base: string;
let root: string;
beforeEach(() => {
  base = mkdtempSync(join(tmpdir(), 'reelhost-tree-'));
  root = join(base, 'tree');
  mkdirSync(root);
});
afterEach(() => rmSync(base, { recursive: true, force: true }));

/** Runs the built module as an ordinary user: root may read folders of mode 000 anyway. */
function asOrdinaryUser(call: string): void {
  const module = build.path('sdk/daemon/dist/fs/folder-tree.js');
  const script = `const tree = await import(${JSON.stringify(module)}); await tree.${call};`;
  const node = [build.node, '--input-type=module', '-e', script];
  if (process.getuid?.() !== 0) execFileSync(node[0] ?? '', node.slice(1));
  else {
    execFileSync('chown', ['-R', '--no-dereference', '65534:65534', base]);
    execFileSync('setpriv', ['--reuid=65534', '--regid=65534', '--clear-groups', ...node], { cwd: '/' });
  }
}

describe('removing a folder', () => {
  it('takes back the rights to folders of mode 000 first', () => {
    mkdirSync(join(root, 'a/closed/inner'), { recursive: true });
    writeFileSync(join(root, 'a/closed/inner/file'), 'x');
    chmodSync(join(root, 'a/closed/inner'), 0);
    chmodSync(join(root, 'a/closed'), 0);
    asOrdinaryUser(`removeTree(${JSON.stringify(root)})`);
    expect(existsSync(root)).toBe(false);
  });

  it('copes with paths longer than the system allows and with names that are not UTF-8', async () => {
    const nest = "for (let n = 0; n < 1000; n++) { fs.mkdirSync('a-long-name'); process.chdir('a-long-name'); }";
    execFileSync(process.execPath, ['-e', `${nest} fs.writeFileSync('bottom', '')`], { cwd: root });
    writeFileSync(Buffer.concat([Buffer.from(`${root}/`), Buffer.from([0xff, 0xfe])]), 'x');
    mkdirSync(Buffer.concat([Buffer.from(`${root}/`), Buffer.from([0xc3, 0x28])]));
    await removeTree(root);
    expect(readdirSync(base)).toEqual([]);
  });

  it('removes links and never what they lead to', async () => {
    const outside = join(base, 'outside');
    mkdirSync(outside);
    writeFileSync(join(outside, 'mine'), 'x');
    symlinkSync(outside, join(root, 'link'));
    mkdirSync(join(root, 'deep'));
    symlinkSync(outside, join(root, 'deep/link'));
    await emptyFolder(root);
    expect(readdirSync(root)).toEqual([]);
    symlinkSync(outside, join(root, 'again'));
    await removeTree(join(root, 'again'));
    expect(readdirSync(outside)).toEqual(['mine']);
  });

  it('removes nothing outside while another process swaps folders for links', async () => {
    const outside = join(base, 'outside');
    mkdirSync(outside);
    for (let n = 0; n < 300; n += 1) writeFileSync(join(outside, `f${n}`), '');
    const swapper = spawn(process.execPath, [
      '-e',
      `const fs = require('fs'); const root = ${JSON.stringify(root)}, outside = ${JSON.stringify(outside)};
       const quietly = (work) => { try { work(); } catch {} };
       process.stdout.write('up');
       for (;;) {
         quietly(() => fs.mkdirSync(root + '/x'));
         for (let n = 0; n < 20; n++) quietly(() => fs.writeFileSync(root + '/x/f' + n, ''));
         quietly(() => fs.renameSync(root + '/x', root + '/y' + Math.random()));
         quietly(() => fs.symlinkSync(outside, root + '/x'));
         quietly(() => fs.unlinkSync(root + '/x'));
         Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 1);
       }`,
    ]);
    await new Promise((resolve) => swapper.stdout.once('data', resolve));
    for (let n = 0; n < 100; n += 1) await emptyFolder(root).catch(() => undefined);
    const ended = new Promise((resolve) => swapper.once('exit', resolve));
    swapper.kill('SIGKILL');
    await ended;
    await emptyFolder(root);
    expect(readdirSync(outside).length).toBe(300);
    expect(readdirSync(root)).toEqual([]);
  });

  it('succeeds if the folder is missing', () => removeTree(join(base, 'missing')));
});

describe('walking a tree', () => {
  it.each([
    ['any folder', walkTree],
    ["the host's own folder", walkOwnTree],
  ])('sees every entry of %s once, links as links, and stops at its bounds', async (_name, walker) => {
    mkdirSync(join(root, 'a/b'), { recursive: true });
    writeFileSync(join(root, 'a/b/c'), 'xyz');
    symlinkSync('/etc', join(root, 'link'));
    const seen: string[] = [];
    const walk = (entries: number, depth: number) =>
      walker(root, { entries, depth }, ({ path, at, stats }) => {
        expect(lstatSync(at).ino).toBe(stats.ino);
        seen.push(`${path} ${stats.isSymbolicLink() ? 'link' : stats.isDirectory() ? 'folder' : stats.size}`);
      });
    expect(await walk(100, 10)).toBeUndefined();
    expect(seen.sort()).toEqual(['a folder', 'a/b folder', 'a/b/c 3', 'link link']);
    expect(await walk(3, 10)).toBe('entries');
    expect(await walk(100, 2)).toBe('depth');
  });

  it('enters folders whose permissions were removed', () => {
    mkdirSync(join(root, 'closed'));
    writeFileSync(join(root, 'closed/file'), 'x');
    chmodSync(join(root, 'closed'), 0);
    asOrdinaryUser(
      `walkTree(${JSON.stringify(root)}, { entries: 9, depth: 9 }, ({ path }) => { globalThis.seen = (globalThis.seen ?? 0) + 1; }); if (globalThis.seen !== 2) process.exit(1)`,
    );
  });
});
