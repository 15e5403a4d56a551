/** Steps are jobs in the metrics, and have series of their own beside those. */
import { expect } from 'vitest';
import { test } from '../../tests/owner.js';

test('the metrics distinguish steps from jobs, through a retry, a restart and a removal', async ({ owner }) => {
  const metrics = async (): Promise<Record<string, string>> =>
    Object.fromEntries((await owner.ok('metrics', 'write', '-')).split('\n').map((line) => line.split(' ')));
  await owner.up('');
  expect(await metrics()).toMatchObject({ 'reelhost_steps{state="completed"}': '0' });
  const id = await owner.ok('submit', '--', 'sh', '-c', 'reelhost submit --step check -- test -e ready');
  await owner.run('wait', id);
  owner.write('ready');
  await owner.ok('retry', id, '--wait');
  const kept = {
    'reelhost_jobs{state="completed"}': '2',
    'reelhost_steps{state="completed"}': '1',
    'reelhost_jobs{state="discarded"}': '0',
    'reelhost_steps{state="discarded"}': '0',
  };
  expect(await metrics()).toMatchObject({
    ...kept,
    'reelhost_step_events_total{event="enqueued"}': '2',
    'reelhost_broker_events_total{event="discarded"}': '2',
    'reelhost_step_events_total{event="discarded"}': '1',
  });
  await owner.ok('stop', '--wait');
  await owner.up();
  expect(await metrics()).toMatchObject(kept);
  await owner.ok('remove', id);
  expect(await metrics()).toMatchObject({
    'reelhost_jobs{state="completed"}': '0',
    'reelhost_steps{state="completed"}': '0',
  });
});
