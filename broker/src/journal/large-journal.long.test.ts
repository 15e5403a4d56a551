/** A history of a hundred thousand finished jobs does not slow down a start or a job. */
import { mkdirSync, readFileSync, statSync } from 'node:fs';
import { RawPeer } from '@reelhost/conformance';
import { BrokerHome, requires } from '@reelhost/fixtures/harness';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { finishedJob, pagesOfJobs, recordsOf } from '../../tests/journal-rows.js';
import { openJournal } from './opening.js';

let home: BrokerHome;
beforeEach(() => {
  home = new BrokerHome();
});
afterEach(async () => {
  await home.close();
});

const bytesRead = () => Number(/rchar: (\d+)/.exec(readFileSync('/proc/thread-self/io', 'utf8'))?.[1]);
const onLinux = test.runIf(requires('linux'));

onLinux('opens 100,000 finished jobs without reading them; a job writes no more pages for them', async () => {
  mkdirSync(home.stateDir, { recursive: true });
  const made = openJournal(home.stateDir, 'normal', 'x');
  made.journal.database.pragma('synchronous = OFF');
  const now = Date.now();
  for (let n = 0; n < 100_000; n += 10_000) {
    const failure = { failure: 'no luck' };
    const jobs = Array.from({ length: 10_000 }, (_, at) =>
      finishedJob(n + at + 1, now - 1000, at === 0 ? failure : {}),
    );
    made.journal.commit(recordsOf(jobs));
  }
  made.journal.close();
  // The share of the journal's file that the work reads.
  const cost = <T>(work: () => T): [T, number] => {
    const before = bytesRead();
    const done = work();
    return [done, (bytesRead() - before) / statSync(made.path).size];
  };
  const [opened, openShare] = cost(() => openJournal(home.stateDir, 'full', 'x'));
  expect(openShare).toBeLessThan(0.05);
  const [failed, searchShare] = cost(() => opened.journal.listJobs({ state: 'failed', limit: 500 }));
  expect(failed.jobs.map(({ failure }) => failure)).toEqual(Array(10).fill('no luck'));
  expect(searchShare).toBeLessThan(0.05);
  expect(cost(() => opened.journal.listJobs({ limit: 500 }))[1]).toBeLessThan(0.05);
  // The control reads everything.
  expect(cost(() => opened.journal.database.pragma('quick_check'))[1]).toBeGreaterThan(0.5);
  expect([opened.state.jobs.length, opened.nextSeq]).toEqual([0, 100_001]);
  const pages = pagesOfJobs(opened.journal, opened.path, 1_000_000);
  opened.journal.close();
  const empty = openJournal(home.directory, 'normal', 'x');
  // Over 300 turns a deeper index costs a few more pages, but never one per job of the history.
  expect(pages).toBeLessThan(1.5 * pagesOfJobs(empty.journal, empty.path, 1_000_000));
  empty.journal.close();
  await home.start();
  const peer = await RawPeer.client(home.socket);
  expect(await peer.request('result', { job_id: finishedJob(54_321, now).id })).toMatchObject({
    type: 'result',
    result: 'r'.repeat(198),
  });
  const stats = (await peer.request('inspect', { what: 'stats' }))['data'] as {
    journal: { jobs: Record<string, number> };
  };
  expect(stats.journal.jobs).toEqual({ completed: 100_100 });
  const page = await peer.request('inspect', { what: 'jobs', limit: 3, state: 'completed' });
  expect(page['data']).toHaveLength(3);
  const next = await peer.request('inspect', { what: 'jobs', limit: 1, cursor: '100001' });
  expect((next['data'] as { id: string }[])[0]?.id).toBe(finishedJob(100_000, now).id);
  await peer.close();
});
