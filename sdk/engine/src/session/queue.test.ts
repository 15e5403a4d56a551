import { expect, onTestFinished, test, vi } from 'vitest';
import { Keepalive } from '../gateway/keepalive.js';
import { QueueWait } from './queue.js';

test.each([
  [1, 'no_runner', 2],
  [8, 'unmet', 2],
  [20, 'no_runner', 5],
  [64, 'no_runner', 10],
  [1, 'busy', 10],
])('with %i jobs of a task and the reason %s, each asks again after %i s', async (jobs, reason, seconds) => {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  const askedAt = [];
  const api = {
    async call(_method, path) {
      if (path === '/routing') {
        askedAt.push(Date.now());
        const prospect = { reason, freeSlots: 0 };
        return { status: 200, body: { CloudPool: prospect, OrgRunner: prospect, uncheckedRequires: [] } };
      }
      vi.setSystemTime(Date.now() + Number(/wait=(\d+)s/.exec(path)?.[1] ?? 0) * 1_000);
      const job = askedAt.length < 2 ? { state: 'Queued', waiting: null } : { state: 'Running', sessionId: 's' };
      return { status: 200, body: job };
    },
  };
  const keepalive = new Keepalive(api);
  for (let at = 0; at < jobs; at += 1) keepalive.hold(`job-${at}`, 45);
  const context = { api, keepalive, mayMove: true, task: {}, stalledAfterMs: 3_600_000 };
  const wait = new QueueWait(context, vi.fn(), vi.fn());
  await wait.start('job-0', { jobType: 'video.compile', target: 'CloudPool', requires: { ops: ['task.ocr'] } });
  expect(askedAt[1] - askedAt[0]).toBe(seconds * 1_000);
});
