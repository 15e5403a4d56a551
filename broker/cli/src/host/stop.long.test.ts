/** `pause --wait` and `stop` with a host and a job that really run. */
import { spawn } from 'node:child_process';
import { text } from 'node:stream/consumers';
import { BrokerClient } from '@reelhost/sdk';
import { expect, it } from 'vitest';
import { children, config, dir, PACKAGE, REELHOST, reelhost, Up } from '../../tests/host.js';

/** Its job ends when a file appears. */
const EXECUTOR = `import { createExecutor } from '@reelhost/sdk';
import { existsSync } from 'node:fs';
const executor = createExecutor({ tasks: { 'demo.v1': async ({ end }, { progress }) => {
  progress({ stage: 'encode', percent: 54, detail: 'time 0:40, speed 7.21x, eta 0:12' });
  while (!existsSync(end)) await new Promise((resolve) => setTimeout(resolve, 20));
  return {};
} } });
process.once('SIGTERM', () => executor.stop());
await executor.start();
console.error(JSON.stringify({ event: 'registered' }));
await executor.finished;`;

it('reports the progress of the work, waits for its end, and ends the host', async () => {
  const command = JSON.stringify([process.execPath, '--input-type=module', '-e', EXECUTOR]);
  config(`[[executor]]\nname = "mine"\ncommand = ${command}\nworking_dir = ${JSON.stringify(PACKAGE)}\n`);
  const up = new Up();
  await up.event('registered');
  const client = await BrokerClient.connect({ socketPath: `${dir}/run/b.sock` });
  const end = `${dir}/end`;
  const job = await client.enqueue({ task: 'demo.v1', args: { end }, timeoutMs: 60_000 });
  for await (const { percent } of job.progress()) if (percent === 54) break;

  const at = ['--state-dir', `${dir}/state`];
  const shown = reelhost('status', ...at).out.split('\n');
  expect(shown).toContainEqual(`  ${job.jobId.slice(0, 8)}  demo.v1  ██████░░░░░░  54 %   7.2x   0:12 left`);
  expect(Math.max(...shown.slice(0, 5).map((line) => line.length))).toBeLessThanOrEqual(80);
  expect(reelhost('jobs', ...at).out).toContain('running: 54 % 7.2x 0:12 left');
  expect(reelhost('pause', ...at).out).toMatch(
    /^no new work until "reelhost resume"\n1 job still running \(demo\.v1\)/,
  );

  const waiting = spawn(process.execPath, [REELHOST, 'pause', '--wait', '--for', '2h', ...at]);
  children.push(waiting);
  const out = text(waiting.stdout);
  // It has shown the job, so it waits.
  await new Promise((resolve) => waiting.stderr.once('data', resolve));
  expect(waiting.exitCode).toBeNull();
  const touched = spawn('touch', [end]);
  await new Promise((resolve) => touched.once('close', resolve));
  expect(await out).toMatch(/^no new work until .*\d\d:\d\d\nNo job runs now\.\n$/);
  await client.close();

  expect(reelhost('stop', '--wait', ...at)).toMatchObject({
    code: 0,
    out: expect.stringMatching(/^reelhost is stopping\nstopped after /),
  });
  expect(await up.ended).toBe(0);
  expect(reelhost('stop', ...at)).toMatchObject({ code: 3, err: expect.stringContaining('no host is running') });
});
