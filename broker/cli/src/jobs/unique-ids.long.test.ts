/** Every id that `jobs` or `top` shows names one job. */

import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { RawPeer } from '@reelhost/conformance';
import { BrokerHome, Scope } from '@reelhost/fixtures/harness';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { COMMAND_FILE } from '../command-file.js';
import { SnapshotReader } from '../top/snapshot.js';

const scope = new Scope();
let home: BrokerHome;
let producer: RawPeer;
beforeEach(async () => {
  home = scope.use(new BrokerHome());
  await home.start();
  producer = scope.use(await RawPeer.client(home.socket));
});
afterEach(() => scope.close());

function reelhost(...args) {
  const env = { ...process.env, REELHOST_HOME: home.directory, NO_COLOR: '1' };
  return execFileSync(process.execPath, [COMMAND_FILE, ...args, '--socket', home.socket], { env, encoding: 'utf8' });
}

async function enqueue(options = {}, more = {}) {
  const reply = await producer.request('enqueue', { task: 'work', args: {}, options, ...more });
  expect(reply).toMatchObject({ type: 'enqueued' });
  return reply.job_id;
}

function listed(...flags) {
  const rows = reelhost('jobs', ...flags)
    .split('\n')
    .map((line) => line.split(' ').filter((word) => word !== '' && word !== '[gateway]'));
  return rows.filter((words) => words.includes('work')).map((words) => words[words.indexOf('work') - 1]);
}

it('cancel takes the ids that jobs shows for a producer that lets the broker make them', async () => {
  const ids = await Promise.all(Array.from({ length: 30 }, () => enqueue()));
  const shown = listed();
  expect(shown.map((prefix) => ids.filter((id) => id.startsWith(prefix)).length)).toEqual(Array(20).fill(1));
  reelhost('cancel', ...shown);
  expect(
    JSON.parse(reelhost('jobs', '--all', '--json')).jobs.filter(({ state }) => state === 'cancelled'),
  ).toHaveLength(20);
});

it('only an ambiguous id grows, also in a reason or an advice, and if the other job is not listed', async () => {
  const wanted = ['a'.repeat(8), 'b'.repeat(12), 'c'.repeat(18), 'd'.repeat(32)];
  for (const prefix of wanted) await enqueue({ id: prefix.slice(1).padEnd(32, '0') }, { task: 'other' });
  for (const prefix of wanted) await enqueue({ id: prefix.padEnd(32, '1') });
  expect(listed('--limit', '4').sort()).toEqual(wanted);

  const dependency = wanted[2].padEnd(32, '1');
  const last = await enqueue({ id: 'e'.repeat(32), after: [dependency] });
  expect(reelhost('jobs', '--limit', '1')).toContain(`waiting for job ${wanted[2]}\n`);
  await producer.request('cancel', { job_id: dependency });
  const details = reelhost('jobs', last);
  for (const text of [`job ${wanted[2]}, which`, `after      ${wanted[2]}\n`, `reelhost retry ${wanted[2]}\n`])
    expect(details).toContain(text);
});

it("sessions and a gateway's jobs get unique ids too, in a short list and in a long one", async () => {
  const open = async (session_id, labels = {}) => {
    await producer.request('open_session', { session_id, task: 'work', labels });
    await producer.request('cancel', { job_id: await enqueue({ retries: 0 }, { session_id }) });
    await producer.request('close_session', { session_id });
  };
  await open('first', { jobId: '0193a7c2-1110-7000-8000-000000000000' });
  for (let n = 100; n < 201; n++) await open(`renders-${n}-of-today`);
  await open('last', { jobId: '0193a7c2-2220-7000-8000-000000000000' });
  for (const limit of ['2', '102'])
    expect(listed('--limit', limit)).toEqual(expect.arrayContaining(['0193a7c2-222', 'renders-200-']));
  expect(reelhost('jobs', '0193a7c2-222')).toContain('job 0193a7c2-2220-7000');
});

it('report names a failed job by an id that jobs takes', async () => {
  const dependency = await enqueue({ id: 'aaaaaaaa'.padEnd(32, '0') });
  await enqueue({ id: 'a'.repeat(32), after: [dependency] });
  await producer.request('cancel', { job_id: dependency });
  const page = `${home.directory}/day.html`;
  expect(reelhost('report', '--out', page)).toContain('(reelhost jobs aaaaaaaaaaaa)');
  expect(readFileSync(page, 'utf8')).toContain('>aaaaaaaaaaaa<');
});

it('top shows more of an id once a job beyond its screen makes that ambiguous', async () => {
  const reader = new SnapshotReader({ socket: home.socket, stateDir: home.stateDir });
  const shown = async () => (await reader.read({ waiting: 1 })).waiting.map(({ shortId }) => shortId);
  await enqueue({ id: 'a'.repeat(32) });
  expect(await shown()).toEqual(['aaaaaaaa']);
  await enqueue({ id: 'aaaaaaaa'.padEnd(32, '0') });
  expect(await shown()).toEqual(['aaaaaaaaaaaa']);
});

it('a long list notices an old job with the same beginning, whether or not it reads the whole history', async () => {
  await enqueue({ id: 'aaaaaaaa'.padEnd(32, '0') });
  for (let batch = 0; batch < 32; batch++) await Promise.all(Array.from({ length: 50 }, () => enqueue()));
  await enqueue({ id: 'a'.repeat(32) });
  for (const limit of ['101', '200']) expect(listed('--limit', limit)).toContain('a'.repeat(12));
});
