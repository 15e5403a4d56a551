import { expect, it, vi } from 'vitest';
import { readBrokerStatus } from '../../client/health/broker-status.js';
import { checkConfig } from '../../config/config.js';
import { planParts } from '../plan/plan.js';
import { HostParts } from './host-parts.js';

vi.mock('../../client/health/broker-status.js', { spy: true });

const places = { mode: 'user', config: '/e/config.toml', stateDir: '/var/lib/reelhost', socket: '/run/t.sock' };

/** How often the stop of an idle host reads the broker's status, and how often it builds the policy. */
async function workOfStop(tasks) {
  const tables = Array.from({ length: tasks }, (_, at) => `[[task]]\nname = "t${at}"\ncommand = ["true"]\n`);
  const config = checkConfig(tables.join(''), places);
  const parts = planParts(config, 'info', {}).map((part) => ({ ...part, state: { phase: 'running' } }));
  const supervisor = { parts, part: (name) => parts.find((part) => part.name === name), stop: vi.fn() };
  const broker = { apply: vi.fn(async () => true) };
  readBrokerStatus.mockClear().mockResolvedValue({ stats: { in_flight: 0 }, connected: [], activity: null });
  await new HostParts({ config, parts }, { supervisor, broker, log() {}, onChange() {} }).stop('all');
  expect(supervisor.stop).toHaveBeenCalledTimes(parts.length);
  return [readBrokerStatus.mock.calls.length, broker.apply.mock.calls.length];
}

it('a stop asks the broker no more often for 50 tasks than for 2', async () => {
  expect(await workOfStop(50)).toEqual(await workOfStop(2));
});
