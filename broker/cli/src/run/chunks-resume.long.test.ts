/** Interrupts chunked encodes. The host has one slot and one unit of a resource, so one chunk at most is in progress. */
import { execFileSync } from 'node:child_process';
import { existsSync, mkdirSync, readdirSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { requires, until } from '@reelhost/fixtures/harness';
import { afterAll, beforeAll, beforeEach, expect, it } from 'vitest';
import { ChunkHost, LONG_WAIT, SELDOM } from '../../tests/chunk-host.js';

const withFfmpeg = it.runIf(requires('system-ffmpeg'));
const host = new ChunkHost(
  '[resources]\ngpu = 1\n[[executor]]\nname = "ffmpeg"\nuses = ["gpu"]\nstop_sec = 1\nargs = ["--concurrency", "1"]\n',
);
const NONE = 99;
const command = (output: string, input = 'in.mp4'): string => `--chunk 1s -- -i ${input} -c:v libx264 ${output}`;
const counts = (): number[] => [0, 1, 2, 3].map((chunk) => host.starts(chunk).length);
const total = (): number => counts().reduce((sum, count) => sum + count);

async function heldAt(chunk: number, words: string): Promise<string> {
  host.holdFrom(chunk);
  const { out: id } = await host.reelhost(`run --detach ${words}`);
  await host.untilStarted(chunk);
  return id;
}

async function finish(line: string): ReturnType<ChunkHost['reelhost']> {
  host.holdFrom(NONE);
  return await host.reelhost(line);
}

beforeAll(() => {
  host.keepLedger();
  host.makeVideo('in.mp4', 4);
});
beforeEach(() => writeFileSync(host.path('ledger'), ''));
afterAll(() => host.close());

withFfmpeg('repeats only the chunk in progress after each kill, and none after a drain', async () => {
  const id = await heldAt(1, `--exclusive ${command('out/a.mp4')}`);
  process.kill(host.starts(1)[0] as number, 'SIGKILL');
  await until(() => total() === 3, LONG_WAIT);
  // Three interruptions end an ordinary job.
  for (let started = 4; started <= 6; started += 1) {
    host.kill('executor');
    await until(() => total() === started, LONG_WAIT);
  }
  host.holdFrom(3);
  await host.untilStarted(3);
  host.kill('broker');
  await until(async () => (await host.reelhost('status')).out.includes('of 4 chunks'), SELDOM);
  expect((await finish('stop --drain')).code).toBe(0);
  expect(await host.reelhost(`run --after ${id} -- -i out/a.mp4 -f null -`)).toMatchObject({ code: 0 });
  expect({ first: counts()[0], all: total() }).toEqual({ first: 1, all: 4 + 4 });
  expect(await host.differences('in.mp4', 'out/a.mp4')).toEqual([]);
  expect(JSON.parse((await host.reelhost('jobs --json')).out).jobs).toMatchObject([
    { state: 'done' },
    { id, state: 'done' },
  ]);
  expect(host.hidden()).toEqual([]);
  await host.reelhost(`remove ${id}`);
  expect(readdirSync(host.path('h/state/orders')).filter((name) => name.startsWith(id))).toEqual([]);
});

withFfmpeg('pauses and stops between two chunks, and starts over with a changed input', async () => {
  host.makeVideo('changes.mp4', 4);
  const id = await heldAt(1, command('out/b.mp4', 'changes.mp4'));
  await host.reelhost('pause');
  expect((await finish('pause --wait')).code).toBe(0);
  expect((await host.reelhost('stop --drain --wait')).code).toBe(0);
  expect(counts()).toEqual([1, 1, 0, 0]);
  host.makeVideo('changes.mp4', 2);
  await host.reelhost('resume');
  host.holdFrom(0);
  expect((await host.reelhost(`run --detach ${command('out/b.mp4', 'changes.mp4')}`)).out).toBe(id);
  expect(await finish(`wait ${id}`)).toMatchObject({ code: 0 });
  expect(counts()).toEqual([2, 2, 0, 0]);
  expect(await host.differences('changes.mp4', 'out/b.mp4')).toEqual([]);
});

withFfmpeg('cancels the whole, and its retry falls back to one piece when a chunk loses frames', async () => {
  const id = await heldAt(1, command('out/c.mp4'));
  expect((await host.reelhost(`cancel ${id}`)).code).toBe(0);
  await until(() => host.hidden().length === 0, LONG_WAIT);
  expect(counts()).toEqual([1, 1, 0, 0]);
  writeFileSync(host.path('lossy'), '');
  const retried = await finish(`retry --wait --json ${id}`).finally(() => rmSync(host.path('lossy')));
  expect(retried).toMatchObject({
    code: 0,
    out: expect.stringMatching(/in one piece: chunk \d has 3 frames instead of 25/),
  });
  expect(await host.differences('in.mp4', 'out/c.mp4')).toEqual([]);
  expect(host.hidden()).toEqual([]);
});

withFfmpeg('verifies no chunk beside a whole-host job, and the same command reuses an unrecorded one', async () => {
  const opOf = async (id: string) =>
    JSON.parse((await host.reelhost('jobs --json')).out).jobs.find((job) => job.id === id).ops[0];
  const id = await heldAt(1, command('out/e.mp4'));
  await until(async () => (await opOf(id)).progress.detail.includes('1 of 4 chunks'), SELDOM);
  // Its output's name lets the ledger hold it.
  const { out: other } = await host.reelhost('run --detach --exclusive --priority 1 -- -i in.mp4 chunk-50-.mp4');
  await until(async () => !(await opOf(other)).waiting.jobs.includes(id), SELDOM);
  const named = new RegExp(`waiting  ${other.slice(0, 8)}  .*in\\.mp4 → chunk-50-`);
  await until(async () => named.test((await host.reelhost('status')).out), SELDOM);
  host.holdFrom(50);
  await host.untilStarted(50);
  await until(async () => (await opOf(id)).waiting?.jobs[0] === other, SELDOM);
  await until(async () => (await opOf(id)).progress.detail === `waiting for the host, held by job ${other}`, SELDOM);

  renameSync(host.path('in.mp4'), host.path('away.mp4'));
  const failed = await finish(`wait --json ${id}`);
  renameSync(host.path('away.mp4'), host.path('in.mp4'));
  expect(failed.out).toMatch(/input_missing.*finished chunks are kept/s);
  expect((await host.reelhost(`run ${command('out/e.mp4')}`)).err).toContain('resumed with 1 of 4');
  expect(counts()).toEqual([1, 1, 1, 1]);
  expect(await host.differences('in.mp4', 'out/e.mp4')).toEqual([]);
  expect(host.hidden()).toEqual([]);
});

it.runIf(requires('system-ffmpeg', 'mount'))(
  'keeps finished chunks on a full disk, and the same command resumes',
  async () => {
    mkdirSync(host.path('small'));
    execFileSync('mount', ['-t', 'tmpfs', '-o', 'size=2m', 'tmpfs', host.path('small')]);
    try {
      const id = await heldAt(3, command('small/d.mp4'));
      await until(async () => (await host.reelhost('status')).out.includes('3 of 4 chunks'), SELDOM);
      expect(() => writeFileSync(host.path('small/filler'), Buffer.alloc(2 << 20))).toThrow('ENOSPC');
      expect((await finish(`wait --json ${id}`)).out).toMatch(/disk_full.*finished chunks are kept/s);
      expect(existsSync(host.path('small/d.mp4'))).toBe(false);
      expect((await host.reelhost(`run --json ${command('small/other.mp4')}`)).out).toContain('disk_full');
      rmSync(host.path('small/filler'));
      expect(await host.reelhost(`run ${command('small/d.mp4')}`)).toMatchObject({
        code: 0,
        err: expect.stringContaining('resumed with 3 of 4'),
      });
      expect(counts()).toEqual([1, 1, 1, 2]);
      expect(await host.differences('in.mp4', 'small/d.mp4')).toEqual([]);
      expect(host.hidden('small')).toEqual([]);
    } finally {
      execFileSync('umount', ['-l', host.path('small')]);
    }
  },
);
