import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { closeSync, constants, linkSync, mkdirSync, openSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { queryLeases } from '@reelhost/daemon/syscalls/read-leases';
import { requires } from '@reelhost/fixtures/harness';
import { beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import { dir } from '../../../tests/host.js';
import { entries, isRemote, scanFolder } from './folder.js';
import { writtenByLsof, writtenNow } from './writers.js';

vi.mock('./folder.js', { spy: true });
vi.mock('@reelhost/daemon/syscalls/read-leases', { spy: true });
beforeEach(() => void vi.resetAllMocks());

function put(...names) {
  for (const name of names) {
    mkdirSync(dirname(join(dir, name)), { recursive: true });
    writeFileSync(join(dir, name), 'x');
  }
}

function hold(name, mode) {
  const descriptor = openSync(join(dir, name), mode);
  onTestFinished(() => closeSync(descriptor));
}

const listed = () => scanFolder(join(dir, 'in'), '', false).files;

describe.runIf(requires('linux'))('on Linux', () => {
  it.each([
    ['by leases alone', false],
    ['by a search if no lease answers', true],
  ])('finds a writer under any of its names, and no reader, %s', async (_, searches) => {
    if (searches) queryLeases.mockImplementation(async (paths) => paths.map(() => 'unknown'));
    put('in/own\nä.mov', 'in/linked.mov', 'in/read.mov', 'read.mov');
    linkSync(join(dir, 'in/linked.mov'), join(dir, 'download'));
    const modes = { 'in/own\nä.mov': 'a', download: 'r+', 'in/read.mov': 'r', 'read.mov': 'a' };
    for (const [name, mode] of Object.entries(modes)) hold(name, mode);
    const written = await writtenNow(listed());
    expect([...written].sort()).toEqual([join(dir, 'in/linked.mov'), join(dir, 'in/own\nä.mov')]);
    expect(entries.mock.calls.length > 0).toBe(searches);
  });

  it('takes no lease on a share', async () => {
    put('in/a.mov', 'in/b.mov');
    hold('in/a.mov', 'a');
    isRemote.mockReturnValue(true);
    expect([...(await writtenNow(listed()))]).toEqual([join(dir, 'in/a.mov')]);
    expect(queryLeases.mock.calls.flat(2)).toEqual([]);
  });

  it('serves many files, and keeps no lease', async () => {
    put(...Array.from({ length: 3_000 }, (_, at) => `in/${at}.mov`));
    const files = listed();
    expect((await writtenNow(files)).size).toBe(0);
    // This open would fail during a lease.
    hold(`in/${files.at(-1).name}`, constants.O_WRONLY | constants.O_NONBLOCK);
    // The link keeps the inode, which the disk could otherwise give to a file that another process writes.
    linkSync(files[0].path, join(dir, 'removed'));
    rmSync(files[0].path);
    expect([...(await writtenNow(files))]).toEqual([files.at(-1).path]);
  });

  it('survives writers that open a file during its lease', async () => {
    put('a.mov');
    const path = join(dir, 'a.mov');
    // This mode creates no file, so the writer cannot refill the folder while that is removed.
    const script = "fs.writeSync(1, '1'); for (;;) fs.closeSync(fs.openSync(process.argv[1], 'r+'))";
    const writer = spawn(process.execPath, ['-e', script, path]);
    onTestFinished(() => void writer.kill());
    await once(writer.stdout, 'data');
    expect(await queryLeases(Array(50_000).fill(path))).not.toContain('unknown');
  });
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
