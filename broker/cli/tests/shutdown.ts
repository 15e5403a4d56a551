/** Signals the processes of a host as a service manager does at a shutdown, in an order that the test chooses. */
import { signalExecutors } from '@reelhost/fixtures/harness';
import { eventually, type Owner } from './owner.js';

export const ORDERS = ['executors first', 'up first'] as const;

/** Shuts the host down and waits for `up` to end. With `executors first`, `between` runs before `up` is signalled. */
export async function shutDown(
  owner: Owner,
  up: Awaited<ReturnType<Owner['up']>>,
  order: (typeof ORDERS)[number],
  between: () => Promise<unknown>,
): Promise<void> {
  const signalOthers = (): void => signalExecutors(owner.places.stateDir);
  if (order === 'executors first') {
    signalOthers();
    await between();
    up.child.kill('SIGTERM');
  } else {
    up.child.kill('SIGTERM');
    await eventually(async () => {
      const phases = (await owner.status()).up?.parts.filter(({ name }) => name !== 'broker') ?? [];
      if (phases.some(({ phase }) => phase === 'running')) throw new Error('an executor still runs');
    });
    signalOthers();
  }
  await up.ended;
}
