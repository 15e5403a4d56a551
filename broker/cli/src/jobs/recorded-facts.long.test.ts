/** The commands act on what the broker has recorded about a job, on a real host. */
import { expect } from 'vitest';
import { eventually, test } from '../../tests/owner.js';

const BACKUP = '[[task]]\nname = "backup"\ncommand = ["true"]\noutputs = []\n';

test("clean keeps a program's job with a cwd, and a task's name stays a task", async ({ owner }) => {
  owner.write('bin/backup', '#!/bin/sh\necho program >> runs\n', 0o700);
  owner.env.PATH = `${owner.dir}/bin:${owner.env.PATH}`;
  await owner.up(BACKUP.replace('backup', 'count') + BACKUP);
  const request = { submissionId: 'a', cwd: owner.dir };
  const ofProgram = await owner.enqueue('count', {}, request);
  await owner.ended(ofProgram);
  await owner.ok('submit', '--wait', '--', 'backup');
  owner.configure('');
  await owner.ok('reload');
  await eventually(async () => expect(await owner.pids()).not.toHaveProperty('task backup'));
  expect(await owner.ok('clean')).toBe('removed 1 job');
  expect(await owner.enqueue('count', {}, request)).toBe(ofProgram);

  const again = await owner.ok('submit', '--', 'backup');
  expect(await owner.inspect(again)).toMatchObject({ task: 'backup', state: 'available', submitter: 'cli' });
  await owner.ok('submit', '--wait', '--no-outputs', '--', 'env', 'backup');
  expect(owner.runs()).toEqual(['program']);
});

test('a command in the queue "bencher" is a local job, and "part-of:" gets a warning', async ({ owner }) => {
  await owner.up('');
  const submit = (queue, ...argv) => owner.run('submit', '--no-outputs', '--queue', queue, '--', ...argv);
  const failed = (await submit('bencher', 'sh', '-c', 'exit 3')).out.trim();
  await owner.ended(failed);
  expect(await owner.job(failed)).toMatchObject({ from: 'local' });
  await owner.ok('retry', failed);
  await owner.ended(failed);
  expect(await owner.ok('remove', failed)).toBe('removed 1 job');
  const sleeping = (await submit('bencher', 'sleep', '600')).out.trim();
  await owner.ok('cancel', '--all');
  expect(await owner.inspect(sleeping)).toMatchObject({ state: 'cancelled' });
  expect(await submit('part-of:x', 'true')).toMatchObject({ code: 0, err: expect.stringContaining('is reserved') });
});
