/** The commands take a job's pace and outage from fields, and the pace also from the text that ReelBolt's protocol carries. */
import { BrokerClient } from '@reelhost/sdk';
import { expect, it } from 'vitest';
import { config, dir, PACKAGE, reelhost, Up } from '../../tests/host.js';

/** Each job reports its arguments until the host stops. */
const EXECUTOR = `import { createExecutor } from '@reelhost/sdk';
const executor = createExecutor({ maxConcurrency: 2, tasks: { 'demo.v1': async (report, { progress }) => {
  progress(report);
  await new Promise((resolve) => process.once('SIGTERM', resolve));
} } });
process.once('SIGTERM', () => executor.stop());
await executor.start();
console.error(JSON.stringify({ event: 'registered' }));
await executor.finished;`;
const GATEWAY = 'https://gateway.example';

it.each([
  [
    'fields beside reworded sentences',
    { detail: 'nearly there', pace: { time: 40, speed: 7.21, eta: 12 } },
    { detail: 'nobody answers', outage: { gateway: GATEWAY, why: 'refused (twice)', since: 86_400_000 } },
  ],
  [
    'a pace in text alone',
    { detail: 'time 0:40, speed 7.21x, eta 0:12' },
    { detail: 'nobody answers', outage: { gateway: GATEWAY, why: 'refused (twice)', since: 86_400_000 } },
  ],
])('shows the pace and warns of the outage from %s', async (_, encode, outage) => {
  const command = JSON.stringify([process.execPath, '--input-type=module', '-e', EXECUTOR]);
  config(`[[executor]]\nname = "mine"\ncommand = ${command}\nworking_dir = ${JSON.stringify(PACKAGE)}\n`);
  await new Up().event('registered');
  const client = await BrokerClient.connect({ socketPath: `${dir}/run/b.sock` });
  for (const args of [
    { stage: 'encode', percent: 54, ...encode },
    { stage: 'waiting', ...outage },
  ]) {
    const job = await client.enqueue({ task: 'demo.v1', args, timeoutMs: 600_000 });
    expect((await job.progress()[Symbol.asyncIterator]().next()).value).toEqual(args);
  }

  const { out, err } = reelhost('jobs', '--state-dir', `${dir}/state`);
  expect(out).toContain('running: 54 % 7.2x 0:12 left');
  expect(out).toContain('waiting for the gateway');
  expect(err).toContain('the gateway is unavailable: it has not answered since');
  expect(err).toContain(`check ${GATEWAY} (refused (twice))`);
  await client.close();
});
