/** The broker sweeps the stored commands before it restores its core. */
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { RawPeer } from '@reelhost/conformance';
import { orderFile, ordersFolder } from '@reelhost/daemon/commands/command-order';
import { claimJob, openClaims } from '@reelhost/daemon/commands/order-claims';
import { BrokerHome, until } from '@reelhost/fixtures/harness';
import { scheduleOrderArgs } from '@reelhost/protocol/internal';
import SQLite from 'better-sqlite3';
import { afterEach, beforeEach, expect, test } from 'vitest';

const RESUME_WINDOW_MS = 2_000;
let home: BrokerHome;
beforeEach(() => {
  home = new BrokerHome();
});
afterEach(() => home.close());

test("a slow sweep does not use up an executor's time to return", async () => {
  const first = await home.start();
  const worker = await RawPeer.worker(home.socket, ['t'], { pid: process.pid });
  const submitter = await RawPeer.client(home.socket);
  const { job_id: id } = await submitter.request('enqueue', { task: 't', args: {}, options: { retries: 0 } });
  await worker.execute();
  await first.kill();
  openClaims(home.stateDir);
  const [preload, listedAt] = ['slow-folder.cjs', 'listed-at'].map((name) => join(home.directory, name));
  writeFileSync(
    preload,
    `const fs = require('node:fs');
    const { readdirSync } = fs;
    fs.readdirSync = (path, options) => {
      if (path === ${JSON.stringify(ordersFolder(home.stateDir))}) {
        Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ${RESUME_WINDOW_MS});
        fs.writeFileSync(${JSON.stringify(listedAt)}, String(Date.now()));
      }
      return readdirSync(path, options);
    };`,
  );
  const env = { NODE_OPTIONS: `--require ${JSON.stringify(preload)}` };
  await home.start(['--limit', `resume_window_ms=${RESUME_WINDOW_MS}`], { env });
  const client = await RawPeer.client(home.socket);
  const endOfJob = async () => (await client.request('inspect', { what: 'job', id }))['data'].completed_at;
  await until(endOfJob, { timeoutMs: 60_000 });
  // A busy machine can only lengthen this time. The margin is for the rounding of two clocks.
  expect((await endOfJob()) - Number(readFileSync(listedAt, 'utf8'))).toBeGreaterThan(RESUME_WINDOW_MS - 50);
});

test("a start keeps a schedule's command, and removes one without a schedule", async () => {
  const orderIds = ['a', 'b'].map((digit) => `schedule-${digit.repeat(32)}`);
  const files = orderIds.map((id) => orderFile(home.stateDir, id, 'command'));
  const first = await home.start();
  openClaims(home.stateDir);
  claimJob(home.stateDir, orderIds[0]);
  for (const file of files) writeFileSync(file, '');
  const client = await RawPeer.client(home.socket);
  await client.request('schedule', { task: 't', args: JSON.parse(scheduleOrderArgs(orderIds[0])), cron: '0 0 1 1 *' });
  await first.kill();
  await home.start();
  expect(files.map((file) => existsSync(file))).toEqual([true, false]);
});

test("a start keeps a queued job's command if a bit of its id is flipped in the journal's index", async () => {
  const first = await home.start();
  const client = await RawPeer.client(home.socket);
  const { job_id: id } = await client.request('enqueue', { task: 't', args: {} });
  await first.stop();
  openClaims(home.stateDir);
  const file = orderFile(home.stateDir, id, 'command');
  writeFileSync(file, '');

  const path = join(home.stateDir, 'broker.sqlite');
  const database = new SQLite(path);
  const indexOffset = database
    .prepare("SELECT pgoffset FROM dbstat WHERE name = 'sqlite_autoindex_jobs_1'")
    .pluck()
    .get();
  database.close();
  const bytes = readFileSync(path);
  bytes[bytes.indexOf(id, indexOffset)] ^= 1;
  writeFileSync(path, bytes);

  await home.start();
  expect(existsSync(file)).toBe(true);
});
