/** `rerun` of several jobs, and `watch --retry` after `retry`. */
import { readFileSync } from 'node:fs';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { User } from '../../tests/user.js';

const CONFIG = `[commands]
concurrency = 2

[[task]]
name = "send"
command = ["sh", "-c", "test -e ~/repaired && echo sent >> ~/sent", "sh", "{file}"]

[[task]]
name = "note"
command = ["sh", "-c", 'echo "$1 $BY" >> notes; test -e noted', "sh", "{text}"]
allow_env = ["BY"]
`;

let user: User;
const read = (name: string): string => readFileSync(`${user.dir}/${name}`, 'utf8');

beforeAll(() => {
  user = new User(CONFIG);
});
afterAll(() => user.leave(), 90_000);

it('jobs that are rerun together use the new outcomes, in whatever order they are named', async () => {
  const first = await user.ok('submit', '--', 'cat', 'source');
  const ship = ['--env', 'BUILT={after.stdout}', '--', 'sh', '-c', 'echo "$BUILT" > shipped'];
  const second = await user.ok('submit', '--after', first, ...ship);
  expect((await user.run('wait', second)).code).toBe(1);

  user.write('source', 'v1');
  const [newSecond, newFirst] = (await user.ok('rerun', second, first)).split('\n');
  await user.ok('wait', newSecond);
  expect(read('shipped')).toBe('v1\n');

  user.write('source', 'v2');
  const alone = await user.run('rerun', newSecond, '--wait');
  expect(alone.err).toContain(`depends on the earlier outcome of ${newFirst.slice(0, 8)}`);
  expect(read('shipped')).toBe('v1\n');

  const together = await user.run('rerun', newFirst, newSecond, '--wait');
  expect(together).toMatchObject({ code: 0, err: expect.not.stringContaining('earlier outcome') });
  expect(read('shipped')).toBe('v2\n');
}, 180_000);

it('a removed dependency neither breaks the rest of a chain nor renumbers its placeholders', async () => {
  const removed = await user.ok('submit', '--', 'echo', 'removed');
  const kept = await user.ok('submit', '--', 'test', '!', '-e', 'broken');
  const after = ['--after', removed, '--after', kept];
  const plain = await user.ok('submit', ...after, '--', 'true');
  const numbered = await user.ok('submit', ...after, '--env', 'X={after.1.stdout}', '--', 'true');
  await user.ok('wait', plain, numbered);
  await user.ok('remove', removed);

  expect(await user.run('rerun', kept, numbered)).toMatchObject({ code: 2, out: '' });
  user.write('broken');
  expect((await user.run('rerun', kept, plain, '--wait')).out).toContain('dependency_failed');
}, 180_000);

it('rerun names the variables that it takes from this shell, without their values', async () => {
  const inShell = (line: string) => user.spawn('sh', '-c', line).ended;
  const submit = `reelhost submit --env TARGET -- sh -c 'echo $TARGET $ZONE > target'`;
  const id = (await inShell(`TARGET=staging ZONE=east ${submit}`)).out.trim();
  await user.ok('wait', id);
  const { err } = await inShell(`TARGET=prod ZONE=west reelhost rerun ${id} --wait`);
  expect(err).toContain('note: the new job takes TARGET, ZONE from this shell');
  expect(err).not.toMatch(/prod|west|staging|east/);
  expect(read('target')).toBe('prod west\n');
}, 180_000);

it('watch --retry counts a file as done that retry has finished', async () => {
  user.write('in/file', 'content');
  const watch = ['watch', 'in', '--task', 'send', '--once', '--settle', '1s'];
  expect((await user.run(...watch)).code).toBe(1);
  user.write('repaired');
  await user.ok('retry', '--failed', '--task', 'send', '--wait');
  await user.ok(...watch, '--retry');
  await user.ok(...watch, '--retry');
  expect(read('sent')).toBe('sent\n');
}, 180_000);

it('reruns the job of a task with its arguments, folder and variables, unless they are not kept', async () => {
  const failed = await user.ok('submit', 'note', 'text=a b', '--env', 'BY=me');
  await user.run('wait', failed);
  user.write('noted');
  const done = JSON.parse(await user.ok('rerun', failed, '--wait', '--json')).id;
  expect(await user.run('rerun', done)).toMatchObject({ code: 2, err: expect.stringContaining('not kept') });
  const plain = await user.ok('submit', 'note', 'text=c');
  await user.ok('wait', plain);
  await user.ok('rerun', plain, '--wait');
  expect(read('notes')).toBe('a b me\na b me\nc \nc \n');

  for (const number of ['1.10', '12345678901234567891']) {
    user.write('notes');
    const id = await user.ok('submit', 'note', `{"ä😀":{"args":1},"text":${number}}`);
    await user.ok('wait', id);
    await user.ok('rerun', id, '--wait');
    expect(read('notes')).toBe(`${number} \n${number} \n`);
  }
});
