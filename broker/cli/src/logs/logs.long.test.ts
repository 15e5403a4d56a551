/** `logs` of a host that ran. */
import { BrokerClient } from '@reelhost/sdk';
import { expect, it } from 'vitest';
import { config, dir, PACKAGE, reelhost, Up } from '../../tests/host.js';

/** Prints as people do who look for a fault, and logs a line about its job. */
const EXECUTOR = `import { createExecutor } from '@reelhost/sdk';
const executor = createExecutor({ tasks: { 'demo.v1': (_, { jobId }) => {
  console.log('halfway\\u001b[2J');
  console.error(JSON.stringify({ level: 40, event: 'demo.slow', jobId, reason: 'it took long' }));
  return {};
} } });
process.once('SIGTERM', () => executor.stop());
await executor.start();
console.error(JSON.stringify({ event: 'registered' }));
await executor.finished;`;

it('shows what all components wrote, also after the host has stopped, and finds a job', async () => {
  const command = JSON.stringify([process.execPath, '--input-type=module', '-e', EXECUTOR]);
  config(`[[executor]]\nname = "mine"\ncommand = ${command}\nworking_dir = ${JSON.stringify(PACKAGE)}\n`);
  const up = new Up();
  await up.event('registered');
  const client = await BrokerClient.connect({ socketPath: `${dir}/run/b.sock` });
  const job = await client.enqueue({ task: 'demo.v1', args: {}, timeoutMs: 30_000 });
  await job.outcome;
  await client.close();
  up.child.kill('SIGTERM');
  await up.ended;

  const ask = (...args: string[]) => reelhost('logs', '--state-dir', 'state', ...args);
  const { code, out } = ask();
  expect(code).toBe(0);
  expect(out).toMatch(/^\d\d:\d\d:\d\d {2}reelhost \S+ starts with /);
  expect(out).toContain('  the broker is ready\n');
  expect(out).toContain('  executor mine: halfway[2J\n');
  expect(out).toMatch(/ {2}stopped\n$/);
  const lines = ask('--json', '--job', job.jobId.slice(0, 8)).out.trimEnd().split('\n');
  expect(lines.map((line) => JSON.parse(line))).toEqual([
    {
      time: expect.any(String),
      level: 40,
      event: 'demo.slow',
      jobId: job.jobId,
      reason: 'it took long',
      part: 'executor mine',
    },
  ]);
  expect(ask('-n', '1').out.split('\n')).toHaveLength(2);
  expect(ask('--job', 'ffffffff').out).toContain('no line names the job ffffffff');
});

it('names the state directory if it has no log', () => {
  expect(reelhost('logs')).toMatchObject({ code: 3, err: expect.stringContaining('there is no log in') });
});
