import { expect, it } from 'vitest';
import { readActivity } from '../client/jobs/history.js';
import { colorsFor } from '../terminal/terminal.js';
import { jobLines } from './job-lines.js';

it.each([
  [99, '99 failed today'],
  [150, '100+ failed today'],
])('shows %i failed jobs as "%s"', async (total, text) => {
  const failed = Array.from({ length: total }, (_, at) => ({ id: `${at}`, task: 't', queue: 'q', completed_at: 5 }));
  const inspect = async (_, { state }) => ({ data: state === 'failed' ? failed : [], nextCursor: null });
  const activity = await readActivity({ inspect }, 1, { awaited_tasks: [] });
  expect(jobLines({ broker: { activity }, bridge: {}, bencher: {}, warnings: [] }, {}).at(-1)).toContain(` ${text}`);
});

const colors = colorsFor({}, false);
const LONG = `python3 train.py ${'--flag '.repeat(20)}--last`;
const entry = (id, more) => ({ id, from: 'local', what: LONG, ops: [], createdAt: '2026-01-01T00:00:00Z', ...more });
const host = {
  broker: {
    activity: {
      running: [
        entry('a1000000', { ops: [{ progress: { percent: null, detail: LONG } }] }),
        entry('b2', { from: 'gateway', what: 'video.compile', name: 'Podcast 12', org: 'acme' }),
      ],
      failedToday: 1,
    },
    stats: { journal: { jobs: { available: 2_000 } }, space: { free_bytes: 2 ** 36 } },
  },
  work: { isOpen: true },
  warnings: [],
  bridge: { alive: true, freeSlots: 0, slots: 2, jobs: [{ jobId: 'c3', jobType: 'video.compile', name: 'Trailer' }] },
  bencher: {},
};

it('marks and names remote jobs, and cuts nothing in a pipe', () => {
  const [, local, remote, held, facts] = jobLines(host, colors, Number.POSITIVE_INFINITY);
  expect(local).toContain(`a1000000  ${LONG}  ${LONG}`);
  expect(remote).toMatch(/b2 +\[gateway\] Podcast 12 \(acme\) +began/);
  expect(held).toMatch(/c3 +\[gateway\] Trailer +between two ops/);
  expect(facts).toContain('(reelhost jobs --failed)');
});

it.each([true, undefined])('shows a bar at the stage "paused" unless the job is suspended: %s', (suspended) => {
  const running = [entry('a1', { suspended, ops: [{ progress: { stage: 'paused', percent: 50, suspended } }] })];
  const [, line] = jobLines({ ...host, broker: { ...host.broker, activity: { running } } }, colors, 80);
  expect(line).toMatch(suspended ? /[^░] {2}suspended at 50 %$/ : /░ {2}paused at 50 %$/);
});

it.each([80, 120])('fills %i columns, and no more', (columns) => {
  const widest = Math.max(...jobLines(host, colors, columns).map((line) => line.length));
  expect(widest).toBe(columns);
});
