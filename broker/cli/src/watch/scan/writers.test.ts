import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { closeSync, constants, linkSync, mkdirSync, openSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { requires } from '@reelhost/fixtures/harness';
import { beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import { dir } from '../../../tests/host.js';
import { entries, isRemote, scanFolder } from './folder.js';
import { ReadLeases } from './read-leases.js';
import { writtenByLsof, writtenNow } from './writers.js';

vi.mock('./folder.js', { spy: true });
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

function leasesOf(program) {
  const leases = new ReadLeases(program);
  onTestFinished(() => leases.close());
  return leases;
}

const listed = () => scanFolder(join(dir, 'in'), '', false).files;

describe.runIf(requires('linux', 'perl'))('on Linux', () => {
  it.each([
    ['by leases alone', undefined, false],
    ['by a search if Perl cannot start', '/none/perl', true],
    ['by a search if Perl fails', '/bin/false', true],
  ])('finds a writer under any of its names, and no reader, %s', async (_, program, searches) => {
    put('in/own\nä.mov', 'in/linked.mov', 'in/read.mov', 'read.mov');
    linkSync(join(dir, 'in/linked.mov'), join(dir, 'download'));
    const modes = { 'in/own\nä.mov': 'a', download: 'r+', 'in/read.mov': 'r', 'read.mov': 'a' };
    for (const [name, mode] of Object.entries(modes)) hold(name, mode);
    const written = await writtenNow(listed(), leasesOf(program));
    expect([...written].sort()).toEqual([join(dir, 'in/linked.mov'), join(dir, 'in/own\nä.mov')]);
    expect(entries.mock.calls.length > 0).toBe(searches);
  });

  it('takes no lease on a share', async () => {
    put('in/a.mov', 'in/b.mov');
    hold('in/a.mov', 'a');
    isRemote.mockReturnValue(true);
    const leases = leasesOf();
    const query = vi.spyOn(leases, 'query');
    expect([...(await writtenNow(listed(), leases))]).toEqual([join(dir, 'in/a.mov')]);
    expect(query.mock.calls.flat(2)).toEqual([]);
  });

  it('serves many files and queries with one start of Perl, and keeps no lease', async () => {
    put(...Array.from({ length: 3_000 }, (_, at) => `in/${at}.mov`));
    const counted = join(dir, 'perl');
    writeFileSync(counted, `#!/bin/sh\n: >"$0.$$"; exec perl "$@"\n`, { mode: 0o700 });
    const [leases, files] = [leasesOf(counted), listed()];
    expect((await writtenNow(files, leases)).size).toBe(0);
    // This open would fail during a lease.
    hold(`in/${files.at(-1).name}`, constants.O_WRONLY | constants.O_NONBLOCK);
    // The link keeps the inode, which the disk could otherwise give to a file that another process writes.
    linkSync(files[0].path, join(dir, 'removed'));
    rmSync(files[0].path);
    expect([...(await writtenNow(files, leases))]).toEqual([files.at(-1).path]);
    expect(readdirSync(dir).filter((name) => name.startsWith('perl.'))).toHaveLength(1);
  });

  it('survives writers that open a file during its lease', async () => {
    put('a.mov');
    const path = join(dir, 'a.mov');
    // This mode creates no file, so the writer cannot refill the folder while that is removed.
    const writer = spawn('perl', ['-e', '$| = 1; print 1; open F, "+<", $ARGV[0] and close F while 1', path]);
    onTestFinished(() => void writer.kill());
    await once(writer.stdout, 'data');
    expect(await leasesOf().query(Array(50_000).fill(path))).not.toContain('unknown');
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
