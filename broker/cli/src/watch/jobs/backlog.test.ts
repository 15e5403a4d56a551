/** Counts how often a watch lists a real folder. Its clocks are moved by hand. */
import { appendFileSync, closeSync, mkdirSync, openSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { queryLeases } from '@reelhost/daemon/syscalls/read-leases';
import { requires } from '@reelhost/fixtures/harness';
import { afterEach, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import { dir } from '../../../tests/host.js';
import { entries, isRemote, scanFolder } from '../scan/folder.js';
import { writtenNow } from '../scan/writers.js';
import { Backlog } from './backlog.js';

vi.mock('../scan/folder.js', { spy: true });
vi.mock('../scan/writers.js', { spy: true });
vi.mock('@reelhost/daemon/syscalls/read-leases', { spy: true });

const NONE = new Set();
const inFolder = (name) => join(dir, 'in', name);

beforeEach(() => {
  vi.useFakeTimers({ toFake: ['Date', 'performance'] });
  vi.resetAllMocks();
  mkdirSync(inFolder('day'), { recursive: true });
});
afterEach(() => vi.useRealTimers());

function watch(count) {
  const names = Array.from({ length: count }, (_, at) => `${String(at).padStart(3, '0')}.txt`);
  for (const name of names) writeFileSync(inFolder(name), 'x');
  // The files have been there for a while.
  vi.advanceTimersByTime(600_000);
  const options = { task: 't', subfolders: true, settle_sec: 0, stateDir: join(dir, 'state') };
  const reporter = { isNews: () => false, report: () => undefined };
  const backlog = new Backlog(
    { folder: join(dir, 'in'), out: '', feed: { key: 't' }, options, reporter },
    () => undefined,
  );
  /** Waits for the next poll, and finishes the file that begins then. */
  const poll = async (ms = 2_000) => {
    vi.advanceTimersByTime(ms);
    const [film] = (await backlog.next(NONE, 1)).ready;
    if (film) backlog.record(backlog.attemptAt(film), 'job', { state: 'completed', result: null, resultJson: 'null' });
    return film?.name;
  };
  const finishAll = async () => {
    const begun = [];
    for (let name = await poll(10); name !== undefined; name = await poll(10)) begun.push(name);
    return begun;
  };
  return { names, backlog, poll, finishAll };
}

it('lists a folder once for all its files, and once to see that none is left', async () => {
  const { names, finishAll } = watch(20);
  expect(await finishAll()).toEqual(names);
  expect(scanFolder).toHaveBeenCalledTimes(2);
});

it.each([
  ['an unchanged local folder once a minute', undefined, 3],
  ['a folder with a network share in it at every poll', true, 90],
])('lists %s', async (_, isShare, listings) => {
  const { poll, finishAll } = watch(3);
  if (isShare) isRemote.mockReturnValue(true);
  await finishAll();
  scanFolder.mockClear();
  for (let polls = 0; polls < 90; polls += 1) await poll();
  expect(scanFolder).toHaveBeenCalledTimes(listings);
});

it.each([
  ['a new file', 'new.txt'],
  ['a new file in a subfolder', 'day/new.txt'],
  ['a file that was empty', 'empty.txt'],
  ['a recent file that is overwritten in place', '001.txt'],
])('finds %s at the next poll', async (_, name) => {
  writeFileSync(inFolder('empty.txt'), '');
  const { poll, finishAll } = watch(3);
  await finishAll();
  expect(await poll()).toBeUndefined();
  appendFileSync(inFolder(name), 'more');
  expect(await poll()).toBe(name);
});

it('scans a slow folder when the timer for its next scan fires a millisecond early', async () => {
  const { backlog, poll } = watch(0);
  isRemote.mockImplementation(() => Boolean(vi.advanceTimersByTime(200)));
  await poll();
  writeFileSync(inFolder('new.txt'), 'x');
  expect(await poll(1_000)).toBeUndefined();
  expect(await poll(backlog.msUntilScan - 1)).toBe('new.txt');
});

it('pauses for a minute after one listing that has hung, and for longer if listings stay slow', async () => {
  const { backlog, poll } = watch(0);
  isRemote.mockReturnValue(true);
  const pauses = [];
  for (let listings = 0; listings < 2; listings += 1) {
    isRemote.mockImplementationOnce(() => Boolean(vi.advanceTimersByTime(180_000)));
    await poll(60_000);
    pauses.push(backlog.msUntilScan);
  }
  expect(pauses).toEqual([60_000, 19 * 180_000]);
});

it.runIf(process.platform === 'linux')('does not scan less often because it has waited for a CPU', async () => {
  const { poll } = watch(1);
  // The search for writers takes three seconds, of which this process computes for a hundredth.
  const cpuUsage = vi.spyOn(process, 'cpuUsage').mockReturnValue({ user: 10_000, system: 20_000 });
  onTestFinished(() => cpuUsage.mockRestore());
  writtenNow.mockImplementationOnce(async () => {
    vi.advanceTimersByTime(3_000);
    return new Set([inFolder('000.txt')]);
  });
  expect(await poll()).toBeUndefined();
  expect(await poll(2_000)).toBe('000.txt');
});

it('scans a folder again if its last change is too recent for its timestamps to show another', async () => {
  const { poll } = watch(0);
  vi.setSystemTime(vi.getRealSystemTime());
  writeFileSync(inFolder('.DS_Store'), 'x');
  await poll(0);
  await poll(0);
  expect(scanFolder).toHaveBeenCalledTimes(2);
});

it('begins no file that was changed, removed or opened for writing since the listing', async () => {
  const { backlog, poll } = watch(110);
  expect(await poll()).toBe('000.txt');
  appendFileSync(inFolder('001.txt'), 'more');
  const writer = openSync(inFolder('002.txt'), 'a');
  onTestFinished(() => closeSync(writer));
  expect(await backlog.next(NONE, 1)).toMatchObject({ ready: [{ name: '003.txt' }], waiting: 106, growing: 2 });
  expect(scanFolder).toHaveBeenCalledTimes(1);
  rmSync(inFolder('003.txt'));
  expect(await poll()).toBe('004.txt');
});

it('lists whole again once a share is mounted on a new subfolder', async () => {
  const { poll } = watch(0);
  await poll();
  mkdirSync(inFolder('share'));
  isRemote.mockImplementation((path) => path === inFolder('share'));
  await poll();
  scanFolder.mockClear();
  await poll();
  await poll();
  expect(scanFolder.mock.calls.map((call) => call[5])).toEqual([undefined, undefined]);
});

describe.runIf(requires('linux'))('where no lease answers', () => {
  let searches = 0;
  beforeEach(async () => {
    queryLeases.mockImplementation(async (paths) => paths.map(() => 'unknown'));
    const real = await vi.importActual('../scan/folder.js');
    searches = 0;
    // A search takes half a second.
    entries.mockImplementation((path) => {
      if (path !== `/proc/${process.pid}/fd`) return [];
      searches += 1;
      vi.advanceTimersByTime(500);
      return real.entries(path);
    });
  });
  const hold = (name) => {
    const writer = openSync(inFolder(name), 'a');
    onTestFinished(() => closeSync(writer));
  };

  it('begins no waiting file that a program has opened during a long job', async () => {
    const { poll } = watch(3);
    expect(await poll()).toBe('000.txt');
    hold('001.txt');
    expect(await poll(2_000)).toBe('002.txt');
    expect(await poll()).toBeUndefined();
  });

  it('begins no file that was opened during a long job, just after a search for a stalled upload', async () => {
    const { backlog } = watch(3);
    hold('002.txt');
    const first = backlog.attemptAt((await backlog.next(NONE, 1)).ready[0]);
    vi.advanceTimersByTime(600_000);
    await backlog.next(new Set([first.name]), 0);
    hold('001.txt');
    backlog.record(first, 'job', { state: 'completed', result: null, resultJson: 'null' });
    expect(await backlog.next(NONE, 1)).toMatchObject({ ready: [], growing: 2 });
  });

  it('begins no file that has arrived with its writer just after a search', async () => {
    const { backlog } = watch(1);
    expect((await backlog.next(NONE, 2)).ready).toHaveLength(1);
    hold('day/new.txt');
    appendFileSync(inFolder('day/new.txt'), 'x');
    expect(await backlog.next(new Set(['000.txt']), 1)).toMatchObject({ ready: [], growing: 1 });
  });

  it('searches once for many short jobs', async () => {
    const { names, finishAll } = watch(60);
    expect(await finishAll()).toEqual(names);
    expect(searches).toBe(1);
  });
});

it('offers a file again until it has an outcome, but not while it runs', async () => {
  const { backlog } = watch(2);
  expect(await backlog.next(NONE, 1)).toMatchObject({ ready: [{ name: '000.txt' }], waiting: 1 });
  expect(await backlog.next(new Set(['000.txt']), 2)).toMatchObject({ ready: [{ name: '001.txt' }], waiting: 0 });
  expect(await backlog.next(NONE, 1)).toMatchObject({ ready: [{ name: '000.txt' }], waiting: 1 });
});
