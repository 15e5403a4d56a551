/** What `jobs` shows of an edited job is what the job runs, also in a race and after `edit` was killed. */
import { watch } from 'node:fs';
import { stageEdit } from '@reelhost/daemon/commands/command-edit';
import { readOrderedCommand } from '@reelhost/daemon/commands/command-order';
import { expect } from 'vitest';
import { type Owner, test } from '../../tests/owner.js';

const submit = (owner: Owner, ...words: string[]) => owner.ok('submit', '--no-outputs', ...words);
const listed = async (owner: Owner, ...flags: string[]) => JSON.parse(await owner.ok('jobs', '--json', ...flags)).jobs;
const startEdit = (owner: Owner, script: string, ...words: string[]) =>
  owner.spawn('env', `VISUAL=sed -i '${script}'`, 'reelhost', 'edit', ...words);
const edit = (owner: Owner, script: string, ...words: string[]) => startEdit(owner, script, ...words).ended;

/** Queues jobs that note `old NUMBER` in `runs`, and fail. */
async function submitFailing(owner: Owner, jobs: number) {
  owner.write('lines', [...Array(jobs).keys()].join('\n'));
  await submit(owner, '--batch', 'lines', '--', 'sh', '-c', 'echo old {} >> runs; exit 1');
}

test('edit --waiting retries no job that fails while it reads them, but --failed does', async ({ owner }) => {
  await owner.up('[commands]\nconcurrency = 4');
  await owner.ok('pause');
  await submitFailing(owner, 400);
  await owner.ok('resume');
  expect((await edit(owner, 's/old/new/', '--waiting')).out).not.toContain('queued again');
  await owner.run('wait', '--all');
  expect(owner.runs()).toHaveLength(400);
  expect((await edit(owner, 's/[a-z]* 7 /again 7 /', '--failed')).out).toMatch(/^\w+ is changed and queued again\n$/);
  await owner.run('wait', '--all');
  expect(owner.runs().slice(400)).toEqual(['again 7']);
});

test('after edit is killed, each job runs the command that jobs shows', async ({ owner }) => {
  await owner.up('');
  await submitFailing(owner, 40);
  await owner.run('wait', '--all');
  for (const signal of ['SIGHUP', 'SIGKILL'] as const) {
    await owner.ok('pause');
    const { child, ended } = startEdit(owner, `s/echo [a-zA-Z]*/echo ${signal}/`, '--failed');
    const watcher = watch(
      `${owner.places.stateDir}/commands`,
      (_, name) => name?.endsWith('.edit') && child.kill(signal),
    );
    await ended.finally(() => watcher.close());
    const shown = (await listed(owner, '--all')).map(({ what }) => /echo (.*) >>/.exec(what)?.[1]);
    owner.remove('runs');
    await owner.ok('retry', '--failed');
    await owner.ok('resume');
    await owner.run('wait', '--all');
    expect(owner.runs().sort()).toEqual(shown.sort());
  }
});

test('a job shows and runs the command that a killed edit has staged, unless it has started since it was opened', async ({
  owner,
}) => {
  await owner.up('');
  const { stateDir } = owner.places;
  const noting = (word: string) => ['sh', '-c', `echo ${word} >> runs; test -e go`];
  const stage = (id: string, word: string, attempt = 0) =>
    stageEdit(stateDir, id, { ...readOrderedCommand(stateDir, id), argv: noting(word), edited: { attempt } });
  const overtaken = await submit(owner, '--', ...noting('overtaken'));
  const failed = await submit(owner, '--', ...noting('old'));
  const dependent = await submit(owner, '--after', failed, '--', ...noting('old'));
  await owner.run('wait', overtaken, dependent);
  await owner.ok('pause');
  const [waiting, later] = [await submit(owner, '--', ...noting('old')), await submit(owner, '--', ...noting('old'))];
  stage(overtaken, 'stale');
  stage(failed, 'failed', 1);
  for (const [word, id] of Object.entries({ dependent, waiting, later })) stage(id, word);
  const shown = (await listed(owner, '--all')).map(({ what }) => /echo (.*) >>/.exec(what)?.[1]);

  owner.remove('runs');
  owner.write('go');
  const details = await owner.job(failed);
  const again = await owner.ok('rerun', failed);
  await owner.ask((client) => Promise.all([client.retry(failed), client.retry(overtaken)]));
  expect((await edit(owner, 's/later/twice/', later)).out).toContain('is changed');
  await owner.ok('resume');
  await owner.ok('wait', overtaken, dependent, waiting, later, again);
  expect({ shown: shown.sort(), runs: owner.runs().sort() }).toEqual({
    shown: ['dependent', 'failed', 'later', 'overtaken', 'waiting'],
    runs: ['dependent', 'failed', 'failed', 'overtaken', 'twice', 'waiting'],
  });
  expect(details).toMatchObject({ args: { argv: noting('failed') }, editedAfterAttempt: 1 });
});

test('lists and outcomes mark the name of an edited job, and of its rerun', async ({ owner }) => {
  await owner.up('');
  await owner.ok('pause');
  owner.write('rates', '0.01\n0.1\n');
  const ids = (await submit(owner, '--batch', 'rates', '--name', 'lr={}', '--', 'echo', '{}')).split('\n');
  const unnamed = await submit(owner, '--', 'echo', '0.01');
  const during = owner.start('wait', ...ids, unnamed);
  await during.says('paused');
  expect((await edit(owner, 's/0[.]01/0.4/', '--waiting')).err).toBe(
    `note: ${ids[0].slice(0, 8)} is now listed as 'lr=0.01 (edited)'\n`,
  );
  await edit(owner, 's/0[.]4/0.5/', '--waiting');
  await owner.ok('resume');
  for (const out of [(await during.ended).out.trim(), await owner.ok('wait', ...ids, unnamed)]) {
    const outcomes = out.split('\n').map((line) => JSON.parse(line));
    expect(outcomes.map(({ name, result }) => [name, result.stdout])).toEqual([
      ['lr=0.01 (edited)', '0.5\n'],
      ['lr=0.1', '0.1\n'],
      ['echo', '0.5\n'],
    ]);
  }
  expect((await owner.ok('jobs')).match(/\S+ \(edited\)/g)).toEqual(['lr=0.01 (edited)']);
  await owner.ok('rerun', '--allow-missing-env', ...ids);
  const names = (await listed(owner, '--find', 'lr=')).map(({ name }) => name);
  expect(names.sort()).toEqual(['lr=0.01 (edited)', 'lr=0.01 (edited)', 'lr=0.1', 'lr=0.1']);
});

test('edit refuses patterns and a word that Linux cannot pass, and takes their quoted and shorter forms', async ({
  owner,
}) => {
  await owner.up('');
  await owner.ok('pause');
  const id = await submit(owner, '--', 'echo');
  const save = (words: string) => {
    owner.write('saved', `${id} ${words}\n`);
    return owner.spawn('env', 'VISUAL=cp saved', 'reelhost', 'edit', id).ended;
  };
  const huge = 'x'.repeat(20_000_000);
  for (const [word, cause] of [
    ['a?', 'no shell reads the ? here'],
    ['[ab]', 'no shell reads the […] here'],
    ['{a,b}', 'no shell reads the {…} here'],
    ...[huge, `"${huge}"`, `$'${huge}'`, 'é'.repeat(65_536)].map((word) => [word, 'more than 131071 bytes']),
  ])
    expect(await save(`echo ${word}`)).toMatchObject({ code: 2, err: expect.stringContaining(cause) });
  const words = `sh -c 'echo \${#0} "$@"' ${'x'.repeat(131_071)} 'a?' \\[ab] "{a,b}" {} [ ]`;
  expect(await save(words)).toMatchObject({ code: 0, err: '' });
  await owner.ok('resume');
  expect(JSON.parse(await owner.ok('wait', id)).stdout).toBe('131071 a? [ab] {a,b} {} [ ]\n');
});
