/** Commands that borrow the journal while no host runs. */
import { BrokerClient } from '@reelhost/sdk';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { User } from '../../../tests/user.js';
import { withBroker } from './broker-access.js';

let user: User;
let places: { stateDir: string; socket: string };

beforeEach(async () => {
  user = new User('');
  places = { stateDir: `${user.dir}/home/state`, socket: `${user.dir}/home/run/tay.sock` };
  const broker = user.start('broker');
  await broker.says('broker.ready');
  const client = await BrokerClient.connect({ socketPath: places.socket });
  await client.enqueue({ task: 'nobody', args: {} });
  await client.schedule({ task: 'tick', everyMs: 200, overlap: 'allow' });
  await client.close();
  broker.child.kill('SIGTERM');
  await broker.ended;
}, 90_000);
afterEach(() => user.leave(), 90_000);

it('a host starts while a command has the journal, and the command then asks the host', async () => {
  const asked = [];
  const jobs = await withBroker(places, async (client, { runs }) => {
    if (asked.push(runs) === 1) await user.start('up').says('broker.ready');
    return (await client.inspect('jobs', { limit: 1 })).data;
  });
  expect(asked).toEqual([false, true]);
  expect(jobs).toHaveLength(1);
}, 120_000);

it('a suspended temporary broker does not keep a host from starting, and a second host is still refused', async () => {
  const borrower = user.start('broker', '--borrow', '--socket', `${user.dir}/b.sock`);
  await borrower.says('broker.ready');
  borrower.child.kill('SIGSTOP');
  await user
    .start('up')
    .says('broker.ready')
    .finally(() => borrower.child.kill('SIGCONT'));
  expect((await borrower.ended).code).toBeNull();
  expect((await user.run('broker', '--socket', `${user.dir}/c.sock`)).code).toBe(5);
}, 120_000);

it('concurrent commands read the journal in turn, and fire no schedule', async () => {
  const answers = await Promise.all([1, 2, 3].map(() => user.ok('jobs', '--json', '--limit', '500')));
  expect(new Set(answers).size).toBe(1);
  expect(JSON.parse(answers[0]).jobs).toContainEqual(expect.objectContaining({ what: 'nobody', state: 'waiting' }));
}, 120_000);
