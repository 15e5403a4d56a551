/** The output of jobs at a real broker: who may write it, and when it goes. */
import { existsSync, mkdirSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { BrokerSubject, idsOf, type RawPeer } from '@reelhost/conformance';
import { outputDirOf, outputRemovedAt } from '@reelhost/daemon/output/pieces';
import { readOutput } from '@reelhost/daemon/output/reader';
import { BrokerHome } from '@reelhost/fixtures/harness';
import { afterAll, beforeAll, expect, test } from 'vitest';

const PATIENT = { timeout: 30_000 };
const UNKNOWN = 'f'.repeat(32);
const home = new BrokerHome();
const subject = new BrokerSubject(home.socket);
const dir = outputDirOf(home.stateDir);
let peer: RawPeer;

beforeAll(async () => {
  for (const name of [UNKNOWN, 'notes']) mkdirSync(join(dir, name), { recursive: true, mode: 0o700 });
  const limits = ['max_output_bytes=256KiB', 'max_output_total_bytes=400KiB', 'retain_jobs=3'];
  await home.start(limits.flatMap((limit) => ['--limit', limit]));
  peer = await subject.join('embedded', 'reelhost.1', { capacity: 8 });
  await peer.request('register_tasks', { tasks: ['a.v1'] });
});
afterAll(async () => {
  await subject.close();
  await home.close();
});

async function start(fields = {}) {
  const { job_id: id } = await peer.request('enqueue', { task: 'a.v1', args: {}, ...fields });
  const ids = idsOf(await peer.take('execute'));
  const say = (text, more = {}, from = peer) =>
    from.request('output', { ...ids, stream: 'stdout', offset: 0, data: btoa(text), ...more });
  const parts = () => [...readOutput(dir, id)].slice(1);
  const text = () => parts().reduce((all, part) => all + (part.kind === 'bytes' ? part.bytes : '…'), '');
  return { id, say, text, end: () => peer.request('succeeded', ids) };
}

test('only the holder of a running execution writes, and never for a session or a job with secrets', async () => {
  const job = await start();
  expect((await job.say('own')).type).toBe('accepted');
  await job.say('other', { offset: 3 }, await subject.join('embedded', 'reelhost.1', { capacity: 1 }));
  for (const wrong of [{ stream: 'stdin' }, { offset: -1 }, { data: '*' }])
    expect((await job.say('x', wrong)).error.code).toBe('invalid_request');
  await job.end();
  await job.say('late', { offset: 3 });
  expect(job.text()).toBe('own');

  await peer.request('open_session', { session_id: 's', task: 'a.v1' });
  for (const fields of [{ session_id: 's' }, { args: { url: 'reelhost-secret:url' }, secrets: { url: 'x' } }]) {
    const { id, say, end } = await start(fields);
    expect((await say('https://store/a?sig=1')).type).toBe('accepted');
    await end();
    expect(existsSync(join(dir, id))).toBe(false);
  }
});

test('above the total limit, finished jobs lose output before running ones, and retention removes it', async () => {
  const text = 'x'.repeat(200_000);
  const [running, finished, third] = [await start(), await start(), await start()];
  await running.say(text);
  await finished.say(text.slice(100_000));
  await finished.end();
  await third.say(text.slice(100_000));
  await expect.poll(() => outputRemovedAt(dir, finished.id), PATIENT).toBeDefined();
  expect([running.text() === text, finished.text()]).toEqual([true, '']);

  await third.say(text.slice(50_000), { offset: 100_000 });
  await expect.poll(() => running.text().replaceAll(/x+/g, 'x'), PATIENT).toBe('x…x');

  await Promise.all([running.end(), third.end()]);
  for (let count = 0; count < 4; count++) await (await start()).end();
  await expect.poll(() => readdirSync(dir), PATIENT).toEqual(['notes']);
});
