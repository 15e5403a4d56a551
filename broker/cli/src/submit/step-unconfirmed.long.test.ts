/** A signal to a step's command while the broker's confirmation of the step is on its way. */
import { once } from 'node:events';
import { connect, createServer } from 'node:net';
import { join } from 'node:path';
import { requires } from '@reelhost/fixtures/harness';
import { describe, expect } from 'vitest';
import { eventually, type Owner, test } from '../../tests/owner.js';

const CONFIG = '[guest]\npriority = "low"\n[[task]]\nname = "nap"\ncommand = ["sleep", "600"]\noutputs = []\n';
const gate = (name: string): string => `until test -e ${name}; do sleep 0.1; done`;

async function expectCancel(owner: Owner, command: string, rest: string, executors = ''): Promise<void> {
  await owner.up(CONFIG + executors);
  let stepId: string | undefined;
  let held: (() => void)[] | undefined = [];
  // It holds back the reply to `enqueue`, and all that follows, until the step is cancelled.
  const proxy = createServer((near) => {
    const far = connect(owner.places.socket);
    for (const socket of [near, far]) socket.on('error', () => undefined);
    near.pipe(far).on('data', (chunk: Buffer) => {
      stepId ??= /"enqueued".*?"job_id":"(\w+)"/.exec(chunk.toString('latin1'))?.[1];
      if (stepId === undefined || held === undefined) near.write(chunk);
      else held.push(() => near.write(chunk));
    });
  }).listen(join(owner.dir, 'proxy.sock'));
  try {
    await once(proxy, 'listening');
    const script = `reelhost ${command} --socket proxy.sock --step first ${rest} &
      ${gate('signal')}; kill $!; wait $!; echo $?; ${gate('fallback')}`;
    const id = await owner.ok('submit', '--no-outputs', '--', 'sh', '-c', script);
    await eventually(async () => expect(await owner.inspect(stepId)).toMatchObject({ state: 'executing' }));
    owner.write('signal');
    await eventually(async () => expect(await owner.inspect(stepId)).toMatchObject({ state: 'cancelled' }));
    for (const pass of held) pass();
    held = undefined;
    owner.write('fallback');
    expect(await owner.ended(id)).toMatchObject({ state: 'completed', result: { stdout: '143\n' } });
  } finally {
    proxy.close();
  }
}

describe.concurrent('a signal cancels an unconfirmed step', () => {
  test('of a command', ({ owner }) => expectCancel(owner, 'submit', '--no-outputs -- sleep 600'));

  test('of a task', ({ owner }) => expectCancel(owner, 'submit', 'nap'));

  test.runIf(requires('system-ffmpeg'))('of run', ({ owner }) =>
    expectCancel(owner, 'run', '-- -re -f lavfi -i anullsrc -t 600 out.flac', '[[executor]]\nname = "ffmpeg"'),
  );
});
