/** Eviction of output beside dependencies, at a real broker. */
import { BrokerSubject, idsOf } from '@reelhost/conformance';
import { outputDirOf, outputRemovedAt } from '@reelhost/daemon/output/pieces';
import { BrokerHome } from '@reelhost/fixtures/harness';
import { expect, onTestFinished, test } from 'vitest';

const LIMITS = ['--limit', 'max_output_bytes=256KiB', '--limit', 'max_output_total_bytes=400KiB'];

test('output stays until its dependent has succeeded, also across a restart', { timeout: 120_000 }, async () => {
  const home = new BrokerHome();
  const subject = new BrokerSubject(home.socket);
  onTestFinished(async () => {
    await subject.close();
    await home.close();
  });
  const join = async () => {
    const joined = await subject.join('embedded', 'reelhost.1', { capacity: 8 });
    await joined.request('register_tasks', { tasks: ['print'] });
    return joined;
  };
  const print = async () => {
    const { job_id } = await peer.request('enqueue', { task: 'print', args: {} });
    const ids = idsOf(await peer.take('execute'));
    await peer.request('output', { ...ids, stream: 'stdout', offset: 0, data: btoa('x'.repeat(150_000)) });
    await peer.request('succeeded', ids);
    return job_id;
  };
  const removedAt = (id) => outputRemovedAt(outputDirOf(home.stateDir), id);

  const first = await home.start(LIMITS);
  let peer = await join();
  const needed = await print();
  await peer.request('enqueue', { task: 'read', args: {}, options: { after: [needed] } });
  first.signal('SIGKILL');
  await first.exited;
  await home.start(LIMITS);
  peer = await join();
  const [younger] = [await print(), await print()];
  await expect.poll(() => removedAt(younger), { timeout: 45_000 }).toBeDefined();
  expect(removedAt(needed)).toBeUndefined();

  await peer.request('register_tasks', { tasks: ['read'] });
  await peer.request('succeeded', idsOf(await peer.take('execute')));
  await print();
  await expect.poll(() => removedAt(needed), { timeout: 45_000 }).toBeDefined();
});
