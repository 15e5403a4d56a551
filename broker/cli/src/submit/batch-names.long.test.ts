/** The jobs of a batch can be told apart, and mistakes in a submission are named, on a real host. */
import { expect } from 'vitest';
import { test } from '../../tests/owner.js';

const TRAIN = `[[task]]
name = "train"
command = ["sh", "-c", '[ "$1" != 0 ]', "sh", "{lr}", "{bs}", "{seed}", "{token}"]
defaults = { lr = 1, bs = 1, seed = 1, token = "" }
outputs = []
`;
const linesOf = (text) =>
  text
    .trim()
    .split('\n')
    .map((line) => JSON.parse(line));

test('a batch names its jobs, and its outcomes have their names and times', async ({ owner }) => {
  await owner.up(TRAIN);
  const submit = async (...words) => linesOf((await owner.run('submit', '--wait', ...words)).out);
  owner.write(
    'sweep',
    `{"lr":1e-3,"bs":64,"seed":7,"token":"hunter2"}
{"lr":0,"bs":12345678901234567890,"seed":7,"token":"4711"}
{"seed":7}`,
  );
  const outcomes = await submit('train', '--jsonl', 'sweep');
  expect(outcomes.map(({ name, state }) => [name, state])).toEqual([
    ['train lr=1e-3 bs=64', 'done'],
    ['train lr=0 bs=12345678901234567890', 'failed'],
    ['train', 'done'],
  ]);
  const pairs = [...'abcdefghijkl'].map((key) => `${key}=2.3086654154098432e-05`);
  owner.write('wide', `{${pairs.map((pair) => pair.replace(/(.)=/, '"$1":'))}}\n{}`);
  const [wide] = await submit('train', '--jsonl', 'wide');
  expect(wide.name).toBe(['train', ...pairs.slice(0, 9), '…'].join(' '));
  const { id, name, startedAt, endedAt } = await owner.job(outcomes[1].id);
  expect(Date.parse(endedAt)).toBeGreaterThanOrEqual(Date.parse(startedAt));
  expect(outcomes[1]).toMatchObject({ name, startedAt, endedAt });
  expect(linesOf((await owner.run('wait', id, '--json')).out)).toMatchObject([{ name, startedAt, endedAt }]);
  expect(await owner.inspect(id)).not.toHaveProperty('named');
  const [never] = await submit('train', '--after', id, '--json');
  expect(never).toMatchObject({ name: 'train', startedAt: null, endedAt: expect.any(String) });
  owner.write('fit.sh');
  const [command] = await submit('--json', '--no-outputs', '--', 'sh', 'fit.sh', '--token', 'hunter2');
  expect(command).toMatchObject({ name: 'sh fit.sh', state: 'done' });
  expect(linesOf((await owner.run('wait', command.id, '--json')).out)).toEqual([command]);

  // Only the label `named` lets a name reach a gateway.
  const labels = async (...words) => {
    const jobs = await Promise.all((await submit(...words)).map((end) => owner.inspect(end.id)));
    return jobs.map((job) => [job.name, job.named === true]);
  };
  owner.write('seeds', '3\n$&\n');
  const filled = [
    ['run 3/3', false],
    ['run $&/$&', false],
  ];
  expect(await labels('--batch', 'seeds', '--name', 'run {}/{}', 'train', 'seed={}')).toEqual(filled);
  expect(await labels('--batch', 'seeds', '--name', 'run {}/{}', '--no-outputs', '--', 'echo', '{}')).toEqual(filled);
  expect(await labels('--batch', 'seeds', '--name', 'run', 'train', 'seed={}')).toEqual(Array(2).fill(['run', true]));
  expect(await labels('--jsonl', 'sweep', '--name', 'run', 'train')).toEqual(Array(3).fill(['run', true]));
  expect(await labels('--json', '--name', 'run {}', 'train')).toEqual([['run {}', true]]);
});

test('mistakes in a submission are named', async ({ owner }) => {
  await owner.up(TRAIN);
  owner.write('sweep', '{"seed":1}\n{"sead":2}\n{"sead":3}\n');
  const misspelt = (where = '') => ({
    code: 2,
    out: '',
    err: expect.stringMatching(
      `${where}train has no placeholder \\{sead}; did you mean seed\\?\\n.*if you give seed too`,
    ),
  });
  expect(await owner.run('submit', 'train', '--jsonl', 'sweep')).toMatchObject(misspelt('line 2: '));
  for (const words of [
    ['submit', 'train', 'lr=0.1', 'sead=2'],
    ['submit', 'train', 'sead={}', '--batch', 'sweep'],
    ['schedules', 'add', '--every', '1h', 'train', '{"sead":1}'],
  ])
    expect(await owner.run(...words)).toMatchObject(misspelt());
  owner.write('inbox/a.txt', 'a');
  const watch = await owner.run('watch', 'inbox', '--task', 'train', '--args', '{"lr":"{name}","sead":2}', '--once');
  expect(watch).toMatchObject({ code: 2, err: expect.stringContaining('--args has "sead", but the task train takes') });
  expect(JSON.parse(await owner.ok('jobs', '--json')).jobs).toEqual([]);

  owner.write('extras', '{"comment":"first"}\n{"br":3}\n{"seed":3,"seeds":5}\n{"seed":4,"seeds":6}\n');
  const { code, err } = await owner.run('submit', '--wait', 'train', '--jsonl', 'extras');
  expect([code, ...err.match(/(?<=^warning: train has no placeholder ).*/gm)]).toEqual([
    0,
    '{comment} (first in line 1)',
    '{br} (first in line 2); did you mean lr?',
    '{seeds} (first in line 3); did you mean seed?',
  ]);

  const text = 'sleep 1 && echo hi';
  const refusal = { code: 2, out: '', err: expect.stringContaining(`-- sh -c '${text}'`) };
  expect(await owner.run('submit', text)).toMatchObject(refusal);
  expect(await owner.run('schedules', 'add', '--every', '1h', text)).toMatchObject(refusal);
  expect(await owner.ok('jobs')).not.toContain(text);
  for (const words of [['export'], ['a later task', '{}']])
    expect(await owner.job(await owner.ok('submit', ...words))).toMatchObject({ task: words[0], state: 'waiting' });

  for (const name of ['İstanbul', 'Xé']) await owner.ok('submit', 'train', '--name', name);
  for (const find of ['istanbul', 'ISTANBUL', 'İst'])
    expect(await owner.ok('jobs', '--find', find)).toContain('İstanbul');
  expect(await owner.ok('jobs', '--find', 'xé')).toContain('Xé');
  expect((await owner.run('jobs', '--find', 'xe')).out).not.toContain('Xé');
});

test('jobs of --jsonl whose names would be equal get the number of their line', async ({ owner }) => {
  await owner.up(TRAIN);
  const names = async (...words) =>
    linesOf((await owner.run('submit', 'train', '--wait', '--jsonl', 'sweep', ...words)).out).map(({ name }) => name);
  owner.write('sweep', '{"lr":0.01,"token":"a"}\n{"lr":0.1}\n\n{"lr":0.01,"token":"b"}\n{}\n{}');
  expect(await names()).toEqual(['train lr=0.01 #1', 'train lr=0.1', 'train lr=0.01 #4', 'train #5', 'train #6']);
  expect(await names('--name', '{}: run {}')).toEqual([1, 2, 4, 5, 6].map((line) => `${line}: run ${line}`));

  // These names differ only beyond the length of a name, and the number needs the room of one more word.
  const pairs = [...'abcdefghij'].map((key) => `${key}=2.30866541540984e-0005`);
  const wide = (last) => `{${pairs.map((pair) => pair.replace(/(.)=/, '"$1":'))},"zzzzzzzzzzzz":${last}}`;
  owner.write('sweep', `${'\n'.repeat(999_999)}${wide(1)}\n${wide(2)}\n{}`);
  const cut = ['train', ...pairs.slice(0, 9), '…'].join(' ');
  expect(await names()).toEqual([`${cut} #1000000`, `${cut} #1000001`, 'train']);
});

test('a file in place of a task is refused, unless a task has its name', async ({ owner }) => {
  await owner.up(TRAIN);
  for (const file of ['x.sh', 'train', 'folder/file']) owner.write(file, '#!/bin/sh\necho ran', 0o700);
  owner.write('sweep', '{}');
  for (const [words, advice] of [
    ['submit ./x.sh', 'submit -- ./x.sh'],
    ['submit x.sh', 'submit -- ./x.sh'],
    ['submit x.sh lr=1', 'submit -- ./x.sh lr=1'],
    ['submit ./x.sh {}', "submit -- ./x.sh '{}'"],
    ['submit ./x.sh --jsonl sweep', 'submit -- ./x.sh'],
    ['submit folder/file', 'submit -- folder/file'],
    ['schedules add --every 1h ./x.sh', 'schedules add … -- ./x.sh'],
  ])
    expect(await owner.run(...words.split(' '))).toMatchObject({
      code: 2,
      err: expect.stringContaining(`${advice}\n`),
    });
  expect(await owner.ok('jobs')).toBe('no jobs in the history');
  expect(await owner.ok('submit', '--wait', '--no-outputs', '--', './x.sh')).toContain('ran');
  await owner.ok('submit', '--wait', 'train');
  for (const words of [['folder'], ['x.sh', '{}']])
    expect(await owner.job(await owner.ok('submit', ...words))).toMatchObject({ task: words[0], state: 'waiting' });
});
