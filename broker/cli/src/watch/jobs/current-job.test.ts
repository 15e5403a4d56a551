/**
 * One row for each rule of `takeOver`. The version `old` has the name's last record, and `new` is the file as it is now.
 * The state files are real. A table answers for the broker, because the rules depend on the exact times of its jobs.
 */

import { mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileMark, jobFile, openOrders } from '@reelhost/daemon/encodes/local-run';
import { nameMarkOf } from '@reelhost/daemon/kept/origins';
import { BrokerError } from '@reelhost/sdk';
import { expect, it } from 'vitest';
import { dir } from '../../../tests/host.js';
import { setAwaited } from '../../client/state-dir/awaited-jobs.js';
import { jobIdOf } from '../records/identity.js';
import { UnrecordedJobError, WatchMemory } from '../records/memory.js';
import { OldResults } from '../results/old-results.js';
import { statFile } from '../scan/folder.js';
import { Backlog } from './backlog.js';
import { CurrentJobs } from './current-job.js';

const [OLD_0, OLD_1, NEW_0] = [jobIdOf('old', 0), jobIdOf('old', 1), jobIdOf('new', 0)];
const REMOVED = 'job_expired';
const bornAt = (ms) => String(ms * 1e6);
const job = (createdAt, state = 'completed') => ({ state, created_at: createdAt });
const FILE = { name: 'a.jpg', birth: bornAt(50), inode: '1', attempt: 0, results: ['known'] };
const LAST = { ...FILE, identity: 'old', mark: '1:1', begunAt: 190, state: 'done' };
const NEXT = { ...FILE, identity: 'new', mark: '2:2' };
const FAILED = { state: 'failed' };
/** The file has had a job before that of the last version. */
const RESTORED = { [NEW_0]: job(100) };
const COPY = { inode: '2', mark: LAST.mark, birth: bornAt(300) };
const BACKUP = { attempt: 1, displaces: true };
const NO_BACKUP = { attempt: 1, displaces: undefined };

function brokerWith(jobs, outputs) {
  return {
    attach: (id) => id,
    result: async () => ({ result: { outputs } }),
    async inspect(_, { id }) {
      const found = jobs[id] ?? 'not_found';
      if (typeof found === 'string') throw new BrokerError(found, found);
      return { data: { id, ...found } };
    },
  };
}

/** `stored` is a second watch's record, and `noted` has the executor's marks for each job. */
function takeOver({ last, next, jobs, stored, noted = {}, task, outputs = [], meanwhile }) {
  const file = join(dir, 'watched/state.jsonl');
  const memory = new WatchMemory(file, false);
  if (last !== null) memory.add({ ...LAST, ...last });
  if (stored !== undefined) new WatchMemory(file, false).add({ ...LAST, ...stored });
  openOrders(dir);
  for (const [id, marks] of Object.entries(noted))
    writeFileSync(jobFile(dir, id, 'marks'), JSON.stringify(marks), { mode: 0o600 });
  const setup = { folder: dir, options: { task }, feed: { overwrites: false } };
  const oldResults = new OldResults(setup, memory, undefined, ({ identity }) => identity);
  meanwhile?.({ memory, oldResults, file });
  const broker = brokerWith({ [OLD_0]: job(200), ...jobs }, outputs);
  return new CurrentJobs(setup, memory, undefined, dir).takeOver(broker, { ...NEXT, ...next });
}

const RUNNING = { [OLD_0]: job(200, 'executing') };
const seeGo = ({ memory }) => memory.move({ gone: [FILE.name] });
const findExchanged = ({ oldResults }) => oldResults.noteListing([{ ...NEXT, ...COPY }], []);

it.each([
  ['a new name begins at once', { last: null, jobs: RUNNING }, NEXT],
  ['a task without {out} waits for nothing', { task: 't', jobs: RUNNING }, NEXT],
  ['an unchanged file keeps its attempt', { next: { identity: 'old', attempt: 2 }, jobs: RUNNING }, { attempt: 2 }],
  ['a save waits for the earlier job', { jobs: RUNNING }, { waitFor: OLD_0 }],
  ['a save waits for an earlier attempt that was retried', { last: { attempt: 1 }, jobs: RUNNING }, { waitFor: OLD_0 }],
  ['attempts from before a restore delay nothing', { last: { attempt: 1, firstAttempt: 1 }, jobs: RUNNING }, NEXT],
  ['a cancelled job delays nothing', { jobs: { [OLD_0]: job(200, 'cancelled') } }, NEXT],
  ['a failed job delays nothing', { jobs: { [OLD_0]: job(200, 'discarded') } }, NEXT],
  ['a save supersedes the earlier job', {}, { attempt: 0, supersededUpTo: 200, displaces: undefined }],
  ['that time never goes back', { last: { supersededUpTo: 900 } }, { supersededUpTo: 900 }],

  [
    'a job that succeeded unseen adds its marks, also after clean',
    { last: FAILED, jobs: { [OLD_0]: REMOVED }, noted: { [OLD_0]: ['noted'] } },
    { results: ['known', 'noted'] },
  ],
  [
    'an unchanged file takes those marks too',
    { last: FAILED, next: { identity: 'old' }, noted: { [OLD_0]: ['noted'] } },
    { results: ['known', 'noted'] },
  ],
  ['a recorded success adds no marks', { noted: { [OLD_0]: ['noted'] } }, { results: ['known'] }],
  [
    "a second watch's retry passes on its marks",
    { last: FAILED, stored: { attempt: 1, results: ['new', 'left'], inherited: ['left'] } },
    { results: ['new', 'left'], inherited: ['left'] },
  ],
  [
    'it does so even if that watch has missed its end',
    { last: FAILED, stored: { attempt: 1, state: 'again' }, noted: { [OLD_1]: ['noted'] } },
    { results: ['known', 'noted'] },
  ],
  [
    'it does so even if that watch has gone on to another version',
    { last: FAILED, stored: { identity: 'new', results: ['stored'] } },
    { results: ['known', 'stored'] },
  ],
  [
    "a save waits for a second watch's retry",
    { last: FAILED, stored: { attempt: 1, state: 'again' }, jobs: { [OLD_1]: job(250, 'executing') } },
    { waitFor: OLD_1 },
  ],

  ['a version that is restored in place gets a new job', { jobs: RESTORED }, { ...NO_BACKUP, firstAttempt: 1 }],
  ['it also gets one if its old job was removed', { jobs: { [NEW_0]: REMOVED } }, NO_BACKUP],
  ["a newer job is a second watch's, and is shared", { jobs: { [NEW_0]: job(201) } }, { attempt: 0 }],
  ["that watch's record decides after clean", { jobs: { [NEW_0]: REMOVED }, stored: NEXT }, { attempt: 0 }],
  [
    "that watch's record decides after the clock was set back",
    { jobs: RESTORED, stored: { ...NEXT, supersededUpTo: 200 } },
    { attempt: 0 },
  ],
  ['an outdated record of that watch decides nothing', { jobs: RESTORED, stored: NEXT }, { attempt: 1 }],
  [
    'a removed job that an earlier release awaits is not repeated',
    { jobs: { [NEW_0]: REMOVED }, meanwhile: () => setAwaited(dir, NEW_0, true) },
    { attempt: 0 },
  ],
  ['a file that returns after its name had gone gets a new job', { jobs: RESTORED, meanwhile: seeGo }, { attempt: 1 }],
  [
    'a file that returned while no watch ran gets a new job',
    { last: FAILED, jobs: RESTORED, meanwhile: findExchanged },
    { attempt: 1 },
  ],

  ['a new file that is renamed into place makes no backup', { next: { inode: '2' } }, { displaces: undefined }],
  ['a file that is moved back makes a backup', { jobs: RESTORED, next: { birth: bornAt(40) } }, BACKUP],
  ['the inode tells two files of one clock tick apart', { jobs: RESTORED, next: { inode: '2' } }, BACKUP],
  ['a record without an inode goes by the time of creation', { jobs: RESTORED, last: { inode: undefined } }, NO_BACKUP],
  ['a failed job passes its backup on', { last: { ...FAILED, displaces: true } }, { displaces: true }],
  ['a successful job has made its backup', { last: { displaces: true } }, { displaces: undefined }],

  ['an unchanged file that is fetched again makes no backup', { jobs: RESTORED, next: COPY }, NO_BACKUP],
  ['it makes none after clean either', { jobs: { [OLD_0]: REMOVED, [NEW_0]: REMOVED }, next: COPY }, NO_BACKUP],
  ['it still makes one that is owed', { last: { ...FAILED, displaces: true }, jobs: RESTORED, next: COPY }, BACKUP],
  ['a new copy of another version makes a backup', { jobs: RESTORED, next: { ...COPY, mark: '1:2' } }, BACKUP],
  [
    'an older photo of equal size and time makes one',
    { jobs: RESTORED, next: { ...COPY, birth: bornAt(195) } },
    BACKUP,
  ],
  [
    'that photo makes one after clean too',
    { jobs: { [OLD_0]: REMOVED, [NEW_0]: REMOVED }, next: { ...COPY, birth: bornAt(60) } },
    BACKUP,
  ],
  ['a large inode number is no time of creation', { jobs: RESTORED, next: { ...COPY, inode: COPY.birth } }, BACKUP],
  [
    'a record of 0.12.0 proves no copy',
    { last: { mark: undefined, begunAt: undefined }, jobs: RESTORED, next: COPY },
    BACKUP,
  ],
])("picks a file's next job: %s", async (_, situation, expected) => {
  expect(await takeOver(situation)).toMatchObject(expected);
});

it("takes the fingerprints from a job's result if its executor has recorded none", async () => {
  const path = join(dir, 'result');
  writeFileSync(path, 'x');
  const { results } = await takeOver({ last: FAILED, outputs: [{ path, bytes: 1 }] });
  expect(results).toEqual(['known', fileMark(path), nameMarkOf(path)]);
});

it('begins no job while the state cannot be read', async () => {
  const meanwhile = ({ file }) => {
    rmSync(file);
    mkdirSync(file);
  };
  await expect(takeOver({ last: FAILED, meanwhile })).rejects.toThrow(UnrecordedJobError);
});

it('recognises a new copy from what the backlog records of a real file', async () => {
  writeFileSync(join(dir, FILE.name), 'x');
  const backlog = new Backlog({ folder: dir, out: '', feed: { key: 't' }, options: { stateDir: dir } }, () => {});
  const film = statFile(dir, FILE.name);
  const { mark, begunAt } = backlog.attemptAt(film);
  const next = { ...COPY, mark: film.mark, birth: bornAt(Date.now() + 1) };
  expect(await takeOver({ last: { mark, begunAt }, next, jobs: RESTORED })).toMatchObject(NO_BACKUP);
});
