/** A queued command's standard input survives the loss of its job. */
import { readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { until } from '@reelhost/fixtures/harness';
import { expect, onTestFinished, test } from 'vitest';
import { User } from '../../tests/user.js';

const SLOW = { timeout: 120_000 };

async function queuedInput() {
  const user = new User();
  onTestFinished(() => user.leave(), 90_000);
  const state = (...names: string[]) => join(user.dir, 'home/state', ...names);
  const submit = async (text: string, flags: string) =>
    (await user.spawn('sh', '-c', `echo ${text} | reelhost submit --stdin - ${flags} -- cat`).ended).out.trim();
  const id = await submit('first', '--delay 1d');
  await user.ok('stop', '--wait');
  const aside = () => readdirSync(state()).filter((name) => name.startsWith('commands.'));
  return { user, state, submit, id, aside };
}

test('a sound journal keeps its orders in place', SLOW, async () => {
  const { state, submit, id, aside } = await queuedInput();
  expect(await submit('second', '--wait')).toContain('second');
  expect([aside(), readFileSync(state('commands', `${id}.stdin`), 'utf8')]).toEqual([[], 'first\n']);
});

test('a damaged journal takes its orders along, but not that of the job that starts the host', SLOW, async () => {
  const { state, submit, id, aside } = await queuedInput();
  writeFileSync(state('broker.sqlite'), 'damaged'.repeat(1000));
  expect(await submit('second', '--wait')).toContain('second');
  const [folder] = aside();
  expect(readdirSync(state(folder)).sort()).toEqual(['command', 'env', 'stdin'].map((kind) => `${id}.${kind}`));
  expect(readFileSync(state(folder, `${id}.stdin`), 'utf8')).toBe('first\n');
  expect(readdirSync(state())).toContain(folder.replace('commands', 'broker.sqlite'));
});

test('a journal that has lost its log gives up only the orders of the lost jobs', SLOW, async () => {
  const { user, state, submit, id, aside } = await queuedInput();
  const broker = user.start('broker');
  await broker.says('broker.ready');
  const lost = await submit('second', '--delay 1d');
  await until(() => readdirSync(state('commands/claims')).length === 0);
  broker.child.kill('SIGKILL');
  await broker.ended;
  rmSync(state('broker.sqlite-wal'));
  await user.start('broker').says('broker.ready');
  expect(readFileSync(state(aside()[0], `${lost}.stdin`), 'utf8')).toBe('second\n');
  expect(readFileSync(state('commands', `${id}.stdin`), 'utf8')).toBe('first\n');
});
