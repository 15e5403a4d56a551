/** After an upgrade, the new command meets a broker of 0.4.0 until the host restarts. */
import { once } from 'node:events';
import { mkdirSync } from 'node:fs';
import { connect, createServer, type Socket } from 'node:net';
import { join } from 'node:path';
import { expect } from 'vitest';
import { eventually, test } from '../../../tests/owner.js';
import { version } from '../../version.js';

/** Both texts must have the same length, because a frame begins with its own. */
function forward(from: Socket, to: Socket, text: string, replacement: string): void {
  from.on('data', (data) => to.write(data.toString('latin1').replaceAll(text, replacement), 'latin1'));
  from.on('close', () => to.end()).on('error', () => undefined);
}

test('works with a broker that knows no steps, and refuses only what is new', async ({ owner, onTestFinished }) => {
  await owner.up('[[task]]\nname = "note"\ncommand = ["true"]\n');
  const proxy = createServer((client) => {
    const broker = connect(owner.places.socket);
    forward(client, broker, '"what":"steps"', '"what":"other"');
    forward(broker, client, `"version":"${version}"`, `"version":"${'0.4.'.padEnd(version.length, '0')}"`);
  });
  const socket = join(owner.dir, 'old.sock');
  await once(proxy.listen(socket), 'listening');
  onTestFinished(() => void proxy.close());
  const old = ['--socket', socket];

  const id = await owner.ok('submit', '--', 'sleep', '600');
  await eventually(async () => expect(await owner.ok('jobs', ...old, id)).toMatch(/^running/m));
  await owner.ok('cancel', ...old, id);
  expect(await owner.job(id)).toMatchObject({ state: 'cancelled' });
  await owner.ok('remove', ...old, id);

  mkdirSync(join(owner.dir, 'in'));
  owner.write('in/a.txt', 'a');
  expect(await owner.ok('watch', ...old, 'in', '--once', '--settle', '1s', '--task', 'note')).toContain('"done":1');
  await owner.ok('schedules', 'add', ...old, '--name', 'nightly', '--every', '1h', 'note');
  expect(await owner.run('submit', ...old, '--name', 'talk', 'note')).toMatchObject({
    code: 4,
    err: expect.stringContaining('restart the host'),
  });
});
