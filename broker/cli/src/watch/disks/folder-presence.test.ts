/** An output folder on a real mount that comes and goes. */
import { execFileSync, spawnSync } from 'node:child_process';
import { mkdirSync, readdirSync, rmdirSync, statSync, symlinkSync, utimesSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { requires } from '@reelhost/fixtures/harness';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { dir } from '../../../tests/host.js';
import { resolvePaths } from '../setup.js';
import { FolderPresence } from './folder-presence.js';

const nas = (...names) => join(dir, 'my näs', ...names);
const mount = () => execFileSync('mount', ['-t', 'tmpfs', 'tmpfs', nas()]);
const unmount = () => spawnSync('umount', ['-l', nas()]);
const optionsOf = (out) => ({ out, stateDir: join(dir, 'state') });
const start = (out = nas('done'), folder = dir) =>
  resolvePaths({ feed: { key: 'audio' }, options: { ...optionsOf(out), folder } });

beforeEach(() => void mkdirSync(nas()));

it('creates the output folder again in an empty parent that has never been a mount point', async () => {
  await start();
  rmdirSync(nas('done'));
  await start();
  expect(readdirSync(nas())).toEqual(['done']);
});

describe.runIf(requires('mount'))('a recorded mount point', () => {
  beforeEach(() => void mount());
  afterEach(() => void unmount());

  it.each(['done', '.', '../link-to-it/done', 'link-on-it'])('stays empty with the output folder %s', async (name) => {
    symlinkSync(nas(), join(dir, 'link-to-it'));
    mkdirSync(nas('videos'));
    symlinkSync('videos', nas('link-on-it'));
    await start(nas(name));
    unmount();
    await expect(start(nas(name))).rejects.toThrow(`nothing is mounted on ${nas()}`);
    expect(readdirSync(nas())).toEqual([]);
    mount();
    await expect(start(nas(name))).resolves.toBeDefined();
  });

  it('is not listed at every poll', async () => {
    const places = await start(nas());
    const running = new FolderPresence(optionsOf(places.out));
    const isListed = () => {
      utimesSync(nas(), 0, 1);
      expect(running.findMissing(places)).toBeUndefined();
      return statSync(nas()).atimeMs > 0;
    };
    expect([isListed(), isListed()]).toEqual([true, false]);
  });

  it('is named as the cause if the watched folder has gone with it', async () => {
    await start();
    unmount();
    await expect(start(nas('done'), nas('in'))).rejects.toThrow('nothing is mounted');
  });

  it('is forgotten when the owner puts anything into it, also by a running watch', async () => {
    const places = await start();
    const running = new FolderPresence(optionsOf(places.out));
    unmount();
    expect(running.findMissing(places).reason).toContain(`put any file into ${nas()}`);
    mkdirSync(nas('.retired'));
    expect(running.findMissing(places)).toBeUndefined();
    for (const name of ['done', '.retired']) rmdirSync(nas(name));
    await expect(start()).resolves.toEqual(places);
  });

  it('gets no output folder from a running watch, although the unmounted folder contains an old file', async () => {
    unmount();
    writeFileSync(nas('NOT_MOUNTED'), '');
    mount();
    const places = await start();
    unmount();
    expect(new FolderPresence(optionsOf(places.out)).findMissing(places)).toEqual({ which: 'out' });
    expect(readdirSync(nas())).toEqual(['NOT_MOUNTED']);
  });
});
