/** `jobs ID` names the executor of a job's last attempt, with real processes. */
import { fileURLToPath } from 'node:url';
import { expect } from 'vitest';
import { eventually, test } from '../../tests/owner.js';

const SDK = fileURLToPath(new URL('../../../../sdk/typescript/dist/index.js', import.meta.url));
const PROGRAM = `import { createExecutor, task as defineTask, TaskError } from ${JSON.stringify(SDK)};
const [task, software] = process.argv.slice(2);
const handler = () => {
  if (software === 'stt/1.0') throw new TaskError('too_old', 'this copy is too old');
  return process.pid;
};
await createExecutor({ tasks: { [task]: defineTask({ run: handler }) }, software }).run();
`;

function table(name: string, ...args: string[]) {
  return `[[executor]]\nname = "${name}"\ncommand = ${JSON.stringify([process.execPath, 'stt.mjs', ...args])}\n`;
}

test('a job names the executor and the version of its last attempt, also after the host has stopped', async ({
  owner,
}) => {
  owner.write('stt.mjs', PROGRAM);
  await owner.up(table('plain', 'plain'));
  const id = await owner.enqueue('stt', {}, { retries: 0 });
  expect((await owner.job(id)).executor).toBeNull();
  expect(await owner.ok('jobs', id)).not.toMatch(/^executor /m);

  const old = owner.spawn(
    'env',
    `TAY_SOCKET_PATH=${owner.places.socket}`,
    process.execPath,
    'stt.mjs',
    'stt',
    'stt/1.0',
  );
  await owner.ended(id);
  expect(await owner.ok('jobs', id)).toMatch(new RegExp(`^executor +\\S+, stt/1\\.0, process ${old.child.pid}$`, 'm'));
  const forgotten = await owner.enqueue('stt', {}, { retries: 0 });
  await owner.ended(forgotten);
  old.child.kill();
  await old.ended;

  owner.configure(table('plain', 'plain') + table('stt', 'stt', 'stt/2.0'));
  await owner.ok('reload');
  const pid = Number(await owner.ok('retry', id, '--wait'));
  const plain = await owner.ended(await owner.enqueue('plain', {}));
  await eventually(async () => expect((await owner.pids())['executor stt']).toBe(pid));
  await owner.ok('stop', '--wait');
  expect(await owner.ok('jobs', id)).toMatch(new RegExp(`^executor +stt, stt/2\\.0, process ${pid}$`, 'm'));
  expect((await owner.job(plain.id)).executor).toEqual({ name: 'plain', software: null, pid: plain.result });
  expect((await owner.job(forgotten)).executor).toMatchObject({ software: 'stt/1.0', pid: old.child.pid });
});
