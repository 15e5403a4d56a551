/** Orderings that the seeded test has found, or meets too seldom. */
import { afterEach, expect, it } from 'vitest';
import { HostProperties } from '../../tests/host-properties.js';

const executor = (name: string, version: number = 1): string =>
  `[[executor]]\nname = "${name}"\ncommand = ["x", "${version}"]\ncpu_priority = "normal"\n`;

let checks: HostProperties;

/** Every process takes the longest time to start and to stop, and a slow broker takes 2.4 s for each message. */
async function started(text: string): Promise<HostProperties['host']> {
  checks = new HostProperties((limit) => limit - 1);
  checks.plan = checks.host.planOf(text);
  checks.host.start(text, false);
  await checks.host.pass(5_000);
  return checks.host;
}

afterEach(async () => {
  checks.stops('none');
  await checks.host.end();
});

it.each([0, 2_000])('a stop that begins while the broker restarts ends, after a job of %i ms', async (ms) => {
  const host = await started(executor('work'));
  const { job_id } = host.broker.ask('enqueue', { task: 'work', args: { ms } });
  await host.pass(100);
  checks.restarts('broker', 'all');
  await host.request({ type: 'restart', name: 'broker', patience: 'all' });
  checks.stops('all');
  await host.request({ type: 'drain' });
  await host.pass(10_000);
  checks.checkStopped();
  expect([checks.violations, host.broker.ask('status', { job_id }).job.state]).toEqual([[], 'completed']);
});

it.each([
  ['accepts', false],
  ['refuses', true],
])('a restart that ends while the broker %s a reload starts one successor, of the right plan', async (_, isRefused) => {
  const host = await started(executor('work'));
  checks.restarts('executor work', 'all');
  await host.request({ type: 'restart', name: 'executor work', patience: 'all' });
  await host.pass(100);
  Object.assign(host, { isBrokerSlow: true, isPolicyRefused: isRefused });
  void checks.reload(`[resources]\ngpu = ["0"]\n${executor('work', 2)}`);
  await host.pass(10);
  host.isBrokerSlow = false;
  await host.pass(2_500);
  host.isPolicyRefused = false;
  await host.pass(10_000);
  checks.checkSettled();
  expect(checks.violations).toEqual([]);
  expect(checks.trace.filter((line) => line.endsWith('spawn executor work'))).toHaveLength(2);
});
