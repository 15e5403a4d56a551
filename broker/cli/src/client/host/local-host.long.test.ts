/** A command that finds ffmpeg unusable ends a host on demand, but only if it knows that no job runs there. */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { until } from '@reelhost/fixtures/harness';
import { expect, test, vi } from 'vitest';
import { User } from '../../../tests/user.js';
import { readBrokerStatus } from '../health/broker-status.js';
import { isUpStopping, readUpStatus } from '../state-dir/status-file.js';
import { endLocalHost, openHost } from './local-host.js';

vi.mock('../health/broker-status.js', { spy: true });

test.for(['broker_stuck', 'broker_failed', 'broker_not_running'])(
  'a host keeps its running job if its status is %s',
  async (code, { onTestFinished }) => {
    const user = new User();
    onTestFinished(() => {
      vi.unstubAllEnvs();
      return user.leave();
    });
    Object.assign(user.env, { REELHOST_FFMPEG: join(user.dir, 'missing') });
    for (const [name, value] of Object.entries(user.env)) vi.stubEnv(name, value);
    const id = await user.ok('submit', '--', 'sh', '-c', 'touch started; exec sleep 600');
    await until(() => existsSync(join(user.dir, 'started')), { timeoutMs: 60_000 });
    vi.mocked(readBrokerStatus).mockClear().mockResolvedValue({ answers: false, code, executors: [] });

    await expect(openHost({}, () => undefined)).rejects.toThrow('ffmpeg');

    expect(readBrokerStatus).toHaveBeenCalled();
    const { up, broker } = JSON.parse((await user.run('status', '--json')).out);
    expect(up).toMatchObject({ alive: true, stopping: false });
    expect(broker.activity.running).toMatchObject([{ id }]);
  },
);

test('a stop that has begun is awaited, and its job finishes', async ({ onTestFinished }) => {
  const user = new User();
  onTestFinished(() => user.leave());
  const script = 'touch started; until [ -e end ]; do sleep 0.1; done; sleep 2; touch finished';
  await user.ok('submit', '--', 'sh', '-c', script);
  await until(() => existsSync(join(user.dir, 'started')), { timeoutMs: 60_000 });
  const { stateDir } = JSON.parse((await user.run('status', '--json')).out);
  await user.ok('stop');
  await until(() => isUpStopping(readUpStatus(stateDir)), { timeoutMs: 60_000 });

  const ended = endLocalHost(stateDir);
  user.write('end');
  await ended;

  expect(existsSync(join(user.dir, 'finished'))).toBe(true);
});
