import { expect, it } from 'vitest';
import { watchDisk } from './disk-watch.js';

const GIB = 1024 ** 3;

/** Each look at the disk takes the next state: GiB that are visible, deleted but open, and written by others. */
async function watch(...states: [visible: number, deleted: number, others: number][]) {
  const over = new AbortController();
  let [visible, deleted, others] = [0, 0, 0];
  const asked = { walks: 0, censuses: 0 };
  const disk = () => ({ diskBytes: (20 - visible - deleted - others) * GIB, diskFiles: 1_000 });
  const usage = () => ({
    ...disk(),
    usedBytes: visible * GIB,
    freeBytes: (8 - visible) * GIB,
    freeFiles: 100,
    atMs: 0,
  });
  const gauges = {
    async disk() {
      [visible, deleted, others] = states.shift()!;
      if (states.length === 0) over.abort();
      return disk();
    },
    async measure() {
      asked.walks += 1;
      return usage();
    },
    async deletedBytes() {
      asked.censuses += 1;
      return deleted * GIB;
    },
  };
  return { breach: await watchDisk(gauges, usage(), over.signal), ...asked };
}

it('does not stop a command that is within its quota', async () =>
  expect(await watch([1, 0, 0], [7, 0, 0])).toMatchObject({ breach: undefined, censuses: 0 }));

it('detects an exceeded quota at the next poll', async () =>
  expect(await watch([7, 0, 0], [9, 0, 0])).toMatchObject({ breach: 'quota' }));

it('counts deleted but open files towards the quota', async () =>
  expect(await watch([0, 5, 0], [4, 5, 0])).toMatchObject({ breach: 'quota' }));

it('does not blame a command for what others write', async () =>
  expect(await watch([1, 0, 10], [2, 0, 11])).toMatchObject({ breach: undefined, censuses: 1 }));

it('stops a command when the disk reserve is reached, whichever program used the space', async () =>
  expect(await watch([1, 0, 20])).toMatchObject({ breach: 'reserve' }));
