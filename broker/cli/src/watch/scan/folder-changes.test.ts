/** Between whole listings, a watch must come to the same findings as a whole listing. Its clocks are moved by hand. */
import * as fs from 'node:fs';
import { dirname, join } from 'node:path';
import { requires } from '@reelhost/fixtures/harness';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { dir } from '../../../tests/host.js';
import { Backlog } from '../jobs/backlog.js';
import { Records } from '../records/records.js';
import { scanFolder } from './folder.js';
import { FolderChanges } from './folder-changes.js';

const NONE = new Set();
const DONE = { state: 'completed', result: null, resultJson: 'null' };
const at = (name) => join(dir, 'in', name);
const scan = (part) => scanFolder(at(''), at('out'), true, ['*'], ['*.bak', 'private'], part);

function put(...names) {
  for (const name of names) {
    fs.mkdirSync(dirname(at(name)), { recursive: true });
    fs.appendFileSync(at(name), 'x');
  }
}

function replace(name) {
  fs.writeFileSync(join(dir, 'new'), 'another');
  fs.renameSync(join(dir, 'new'), at(name));
}

/** The moved clock makes every change look old, so the next one must not share the disk's timestamp with the last. */
function awaitTick() {
  const stamp = () => {
    fs.writeFileSync(join(dir, 'tick'), 'x');
    return fs.statSync(join(dir, 'tick')).ctimeMs;
  };
  const first = stamp();
  while (stamp() === first);
}

beforeEach(() => void vi.useFakeTimers({ toFake: ['Date', 'performance'] }));
afterEach(() => {
  vi.useRealTimers();
  vi.restoreAllMocks();
});

describe('a watch of a large library', () => {
  /** All files are done. `old.txt` and `day/old.txt` are not among the recent ones. */
  async function library(flags = {}) {
    put('old.txt', 'day/old.txt');
    for (let number = 0; number < 1_010; number += 1) fs.writeFileSync(at(`z${number}.txt`), 'x');
    vi.advanceTimersByTime(600_000);
    const events = [];
    const options = {
      task: 't',
      subfolders: true,
      settle_sec: 0,
      exclude: ['*.bak', 'private'],
      stateDir: join(dir, 'state'),
      ...flags,
    };
    const reporter = { isNews: () => true, report: (event) => events.push(event) };
    const setup = { folder: at(''), out: at('out'), feed: { key: 't', overwrites: true }, options, reporter };
    const records = new Records(setup);
    const done = (file) => ({
      name: file.name,
      identity: records.identities.of(file),
      state: 'done',
      attempt: 0,
      results: [],
    });
    records.memory.addAll(records.list([]).files.map(done));
    const backlog = new Backlog(setup, () => undefined);
    await backlog.next(NONE, 1);
    const listings = vi.spyOn(Records.prototype, 'list');
    /** Finishes the files that begin at the next poll. */
    const poll = async (ms = 2_000, during = () => undefined) => {
      vi.advanceTimersByTime(ms);
      const { ready } = await backlog.next(NONE, 10);
      awaitTick();
      during();
      for (const file of ready) backlog.record(backlog.attemptAt(file), 'job', DONE);
      return ready.map(({ name }) => name).sort();
    };
    return { backlog, events, listings, poll };
  }

  it.each(['new.txt', 'day/new.txt', 'new/deep/new.txt'])('begins %s without a whole listing', async (name) => {
    const { listings, poll } = await library();
    put(name);
    expect(await poll()).toEqual([name]);
    expect(listings).not.toHaveBeenCalled();
    expect([await poll(), await poll(60_000)]).toEqual([[], []]);
  });

  it.each(['.', 'day'])('leaves out what a whole listing leaves out, in %s', async (within) => {
    const { backlog, events, poll } = await library();
    const named = (name) => join(within, name);
    put(...['a.bak', 'private/a.txt', 'a.txt.part', 'old.txt.sum', 'b.txt'].map(named), 'out/a.txt');
    fs.symlinkSync(at('old.txt'), at(named('link.txt')));
    fs.symlinkSync(at('day'), at(named('linked')));
    expect(await poll()).toEqual([named('b.txt')]);
    expect(events.filter(({ event }) => event === 'link')).toHaveLength(2);
    expect(backlog.tally.skipped).toBe(4);
    fs.renameSync(at(named('a.txt.part')), at(named('a.txt')));
    expect(await poll()).toEqual([named('a.txt')]);
    expect(backlog.tally.skipped).toBe(3);
  });

  it('wakes when a file has settled, and starts that time again if the file grows', async () => {
    const { backlog, poll } = await library({ settle_sec: 5 });
    const write = () => {
      put('day/new.txt');
      fs.utimesSync(at('day/new.txt'), new Date(), new Date());
    };
    write();
    expect([await poll(), await poll(2_000, write), await poll(), await poll()]).toEqual([[], [], [], []]);
    expect(backlog.pauseMs).toBeCloseTo(1_000, -1);
    expect(await poll(1_010)).toEqual(['day/new.txt']);
  });

  it('skips a settling file that a new neighbour turns into a sidecar', async () => {
    const { poll } = await library({ settle_sec: 5 });
    put('a.srt');
    fs.utimesSync(at('a.srt'), new Date(), new Date());
    expect(await poll()).toEqual([]);
    put('a.wav');
    expect(await poll(5_000)).toEqual(['a.wav']);
  });

  it.runIf(requires('linux'))('waits for a stalled writer, and begins its file when that closes it', async () => {
    const { poll } = await library();
    const writer = fs.openSync(at('upload.txt'), 'a');
    expect(await poll()).toEqual([]);
    fs.writeSync(writer, 'first');
    expect([await poll(), await poll(), await poll(60_000)]).toEqual([[], [], []]);
    fs.closeSync(writer);
    expect(await poll()).toEqual(['upload.txt']);
  });

  it.each([
    ['replaced in a small folder', () => replace('day/old.txt'), 'day/old.txt', 2_000],
    ['replaced in a large folder', () => replace('old.txt'), 'old.txt', 2_000],
    ['overwritten in place', () => put('old.txt'), 'old.txt', 60_000],
  ])('finds an old file that is %s', async (_, change, name, ms) => {
    const { poll } = await library();
    change();
    expect(await poll(ms)).toEqual([name]);
  });

  it('finds a file that has changed in place during its job', async () => {
    const { listings, poll } = await library();
    put('day/new.txt');
    await poll(2_000, () => put('day/new.txt'));
    expect(await poll(0)).toEqual(['day/new.txt']);
    expect(listings).not.toHaveBeenCalled();
  });

  it('with --once ends with a whole listing', async () => {
    const { poll } = await library({ once: true });
    put('day/new.txt');
    await poll(2_000, () => put('old.txt'));
    expect(await poll(0)).toEqual(['old.txt']);
  });

  it.each(['day', 'day/old.txt'])('keeps the old result for good after %s has left', async (name) => {
    const { backlog, listings, poll } = await library();
    fs.renameSync(at(name), join(dir, 'away'));
    await poll();
    expect(backlog.oldResults.needBackup('day/old.txt')).toBe(true);
    fs.renameSync(join(dir, 'away'), at(name));
    expect(await poll()).toEqual([]);
    expect(backlog.oldResults.needBackup('day/old.txt')).toBe(false);
    if (name === 'day/old.txt') expect(listings).not.toHaveBeenCalled();
  });
});

it.each([
  ['finds', 1_000, ['a.txt', 'b.txt']],
  ['later trusts the times, and so does not look for', 3_000, undefined],
])("%s a change that has left its folder's times as they were", (_, ageMs, found) => {
  put('a.txt');
  const listing = scan();
  put('b.txt');
  // This is what a listing holds if `b.txt` arrives just after it, within the same tick.
  const stats = fs.statSync(at(''), { bigint: true });
  const folders = new Map([['.', { ...listing.folders.get('.'), stats }]]);
  const changes = new FolderChanges(at(''), { ...listing, folders }, Number(stats.ctimeMs) + ageMs);
  expect(changes.find(new Map(), scan)?.scan.files.map(({ name }) => name)).toEqual(found);
});

it.each([1, 2, 3])('agrees with a whole listing after random changes, seed %d', (seed) => {
  let state = seed;
  const pick = (choices) => {
    state = (state * 48_271) % 2_147_483_647;
    return choices[state % choices.length];
  };
  const anyName = () =>
    join(pick(['.', 'a', 'b', 'a/b', 'b/a/a']), pick(['a', 'b', 'a.wav', 'a.srt', 'a.part', 'private']));
  const actions = [
    () => put(anyName()),
    () => put(anyName()),
    () => fs.writeFileSync(at(anyName()), '', { flag: 'wx' }),
    () => fs.renameSync(at(anyName()), at(anyName())),
    () => fs.rmSync(at(anyName()), { recursive: true }),
    () => fs.symlinkSync(dir, at(anyName())),
  ];
  const findings = ({ files, links, skipped }) => [
    ...files.map(({ name }) => [name, 'file']),
    ...links.map((name) => [name, 'link']),
    ...skipped.map(({ file, reason }) => [file, reason]),
  ];
  put('a/a.wav');
  vi.advanceTimersByTime(600_000);
  const known = new Map(findings(scan()));
  const changes = new FolderChanges(at(''), scan(), Date.now());
  for (let step = 0; step < 150; step += 1) {
    awaitTick();
    for (let count = 0; count < 3; count += 1) {
      try {
        pick(actions)();
      } catch {
        // The names do not fit this action.
      }
    }
    const found = changes.find(new Map(), scan);
    for (const name of found?.names ?? []) known.delete(name);
    for (const [name, finding] of found ? findings(found.scan) : []) known.set(name, finding);
    expect(known, `step ${step}`).toEqual(new Map(findings(scan())));
  }
});
