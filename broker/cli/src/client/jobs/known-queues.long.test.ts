/** A misspelt queue is named, on a real host and without one. */
import { expect } from 'vitest';
import { test } from '../../../tests/owner.js';

const refusal = (text: string) => ({ code: 2, out: '', err: expect.stringContaining(text) });

test('a filter refuses a queue that nothing names, and takes any other', async ({ owner }) => {
  await owner.up('[queues]\nlimited = 1');
  const id = await owner.ok(
    'submit',
    '--no-outputs',
    '--queue',
    'cnn',
    '--',
    'sh',
    '-c',
    'until [ -e go ]; do sleep 0.1; done',
  );
  for (const command of ['wait', 'jobs', 'cancel', 'retry', 'clean', 'edit', 'priority 1'])
    expect(await owner.run(...command.split(' '), '--queue', 'default', '--queue', 'cnm')).toMatchObject(
      refusal('did you mean cnn?'),
    );
  expect(await owner.run('wait', '--queue', 'unlike')).toMatchObject(refusal('no job has the queue "unlike"'));
  expect((await owner.run('wait', '--queue', 'cnn', '--timeout', '1s')).code).toBe(6);

  owner.write('go');
  await owner.ok('wait', id);
  owner.write('lines', [...Array(40).keys()].join('\n'));
  await owner.ok('submit', '--no-outputs', '--delay', '100h', '--queue', 'newer', '--batch', 'lines', '--', 'echo');
  // The broker selects by queue, so that a refusal does not read the whole history.
  const counts = await owner.ask(async (client) => {
    const queries = [undefined, 'completed', 'scheduled'].flatMap((state) =>
      ['cnn', 'newer', 'cnm'].map((queue) => client.inspect('jobs', { state, queue })),
    );
    return (await Promise.all(queries)).map(({ data }) => data.length);
  });
  expect(counts).toEqual([1, 40, 0, 1, 0, 0, 0, 40, 0]);
  await owner.ok('pause', '--queue', 'paused');
  await owner.ok('schedules', 'add', '--cron', '0 0 29 2 *', '--queue', 'yearly', '--', 'true');
  const known = ['cnn', 'default', 'limited', 'paused', 'yearly'].flatMap((queue) => ['--queue', queue]);
  // The running host still has the table that the file has lost.
  owner.configure('');
  await owner.ok('wait', ...known);
  await owner.ok('stop', '--wait');
  owner.configure('[queues]\nlimited = 1\nadded = 1');
  await owner.ok('wait', ...known, '--queue', 'added');
  expect(await owner.run('wait', '--queue', 'Newer')).toMatchObject(refusal('did you mean newer?'));
});

test('pause warns of an unknown queue, and with --wait refuses it and pauses nothing', async ({ owner }) => {
  owner.configure('[queues]\nlimited = 1');
  expect(await owner.run('pause', '--queue', 'limited', '--wait')).toMatchObject({ code: 0, err: '' });
  expect(await owner.run('pause', '--queue', 'limted', '--wait')).toMatchObject(refusal('did you mean limited?'));
  await owner.up();
  await owner.ok('submit', '--no-outputs', '--queue', 'cnn', '--delay', '100h', '--', 'true');
  expect(await owner.run('pause', '--queue', 'cnm', '--wait')).toMatchObject(refusal('did you mean cnn?'));
  expect((await owner.status()).pauses).toMatchObject([{ name: 'limited' }]);

  const warning = expect.stringMatching(/^warning: no job has the queue "cnm".*did you mean cnn\?\n$/);
  expect(await owner.run('pause', '--queue', 'cnm')).toMatchObject({ code: 0, err: warning });
  expect((await owner.run('submit', '--queue', 'cnm', '--', 'true')).err).toContain('new jobs wait: queue cnm');
  expect(await owner.run('pause', '--queue', 'cnn', '--wait')).toMatchObject({ code: 0, err: '' });
});

test('pause and [queues] take exactly the names that a job can have', async ({ owner }) => {
  const longest = `${'é'.repeat(127)}x`;
  expect(await owner.run('pause', '--queue', `${longest}x`)).toMatchObject(refusal('at most 255 bytes'));
  for (const [name, problem] of [
    [`${longest}x`, 'at most 255 bytes'],
    ['a\\u0000b', 'NUL'],
  ]) {
    owner.configure(`[queues]\n"${name}" = 1`);
    const { code, err } = await owner.run('up', '--check');
    expect([code === 0, err]).toEqual([false, expect.stringContaining(problem)]);
  }
  await owner.up(`[queues]\n"${longest}" = 1`);
  await owner.ok('pause', '--queue', longest);
  expect((await owner.run('submit', '--queue', longest, '--', 'true')).err).toContain('new jobs wait');
  expect((await owner.run('submit', '--queue', `${longest}x`, '--', 'true')).code).toBe(2);
});
