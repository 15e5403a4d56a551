import { expect, it } from 'vitest';
import { resultText } from '../../jobs/job-text.js';
import { entryOf } from './history.js';
import { lostWorkspaceLines } from './interruption-effects.js';

const SESSION = { jobId: '3f2a9c1e', op: null, ending: false, isReplayed: true, drainsAfterCancel: true };

it.each(['bridge', 'executor remotion'])('a paused host loses its Remotion workspace with the %s', (part) => {
  expect(lostWorkspaceLines([SESSION], [part], { isOpen: false })).toEqual([
    'this loses 1 Remotion workspace, which a paused host cannot rebuild',
  ]);
});

it.each([
  ['without a pause', SESSION, 'bridge', true],
  ['for another component', SESSION, 'executor ffmpeg', false],
  ['for a session that is closing', { ...SESSION, op: 'close' }, 'bridge', false],
  ['for a job of our own gateway', { ...SESSION, drainsAfterCancel: undefined }, 'bridge', false],
])('no loss is announced %s', (_, job, part, isOpen) => {
  expect(lostWorkspaceLines([job], [part], { isOpen })).toEqual([]);
});

it.each([
  ['owner_stopped', 'its workflow run failed', 'run failed: stopped on this host'],
  ['pause_too_long', 'paused too long, so its workflow run failed', 'run failed: paused too long'],
])('the short text for %s does not depend on the long one', (closeReason, long, short) => {
  const job = entryOf([{ id: 'a', state: 'cancelled', session: { labels: { jobId: 'j', closeReason } } }]);
  expect(job.reason).toBe(long);
  expect(resultText({ ...job, reason: 'other words, so to speak' })).toBe(short);
});
