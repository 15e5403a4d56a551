/** A script and its steps are one job in all of the owner's commands. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'vitest';
import { eventually, type Owner, python, test } from '../../tests/owner.js';
import { SnapshotReader } from '../top/snapshot.js';

const NAME = '<b>talk</b> $(1).mov';
const NOTIFY = `[notify]\ncommand = ["sh", "-c", 'echo "$1" >> ~/notices', "sh", "{state}: {what}"]\n`;
const WORK = 'until [ -e go ]; do sleep 0.1; done';

const read = (owner: Owner, name: string) => readFileSync(join(owner.dir, name), 'utf8');
const json = async (owner: Owner, ...args: string[]) => JSON.parse(await owner.ok(...args, '--json'));
const script = (owner: Owner, text: string) => owner.ok('submit', '--name', NAME, '--', 'sh', '-ec', text);
const top = (owner: Owner) => new SnapshotReader(owner.places).read({ waiting: 10 });
const shows = (owner: Owner, text: string) => eventually(async () => expect(await owner.ok('jobs')).toContain(text));

test('names the failed step everywhere, and points from a step to its job', async ({ owner }) => {
  await owner.up(NOTIFY);
  owner.write('inner.sh', `reelhost submit --step text -- sh -c 'echo no words >&2; exit 3'`);
  const id = await script(owner, 'reelhost submit --step a -- true; reelhost submit --step b -- sh -e inner.sh');
  const short = id.slice(0, 8);
  await owner.run('wait', id);

  const { steps, failedStep } = await owner.job(id);
  expect(steps).toMatchObject([
    { stepPath: ['a'], state: 'done', root: id },
    { stepPath: ['b'], state: 'failed' },
    { stepPath: ['b', 'text'], state: 'failed', id: failedStep.id },
  ]);
  expect((await json(owner, 'jobs', '--failed')).jobs).toMatchObject([{ id, name: NAME }]);
  expect(await owner.ok('jobs')).toMatch(/talk<\/b> \$\(1\)\.mov .* step b > text failed: /);
  const details = await owner.ok('jobs', id);
  expect(details).toContain(`reelhost jobs ${failedStep.id.slice(0, 8)} --log`);
  expect(details).toContain(`reelhost retry ${short}`);
  expect(details).toMatch(/^failed\nstep b > text failed: .*no words$/m);
  expect(details).toMatch(/^error +command_failed: sh exited with code 3/m);

  const place = `step b > text of job ${short} (${NAME})`;
  const ofStep = await owner.ok('jobs', failedStep.id, '--log');
  for (const text of [place, 'no words', `reelhost retry ${short}`]) expect(ofStep).toContain(text);
  for (const words of [['follow'], ['logs', '--job']])
    expect((await owner.run(...words, failedStep.id)).err).toContain(place);
  for (const command of ['retry', 'rerun', 'remove', 'priority 3']) {
    const refused = await owner.run(...command.split(' '), failedStep.id);
    expect(refused).toMatchObject({ code: 2, err: expect.stringContaining(`reelhost ${command} ${short}`) });
  }

  const report = await json(owner, 'report', '--out', 'day.html');
  expect(report).toMatchObject({ jobs: 1, failures: [{ reason: expect.stringContaining('b > text'), latest: id }] });
  expect(read(owner, 'day.html')).not.toContain('<b>talk');
  await eventually(() => expect(read(owner, 'notices')).toBe('failed: b_talk_/b_ __1_.mov, step b/text\n'));
  expect(await owner.ok('clean')).toBe('removed 1 job');
  expect((await owner.run('jobs', failedStep.id)).code).toBe(2);
});

test('counts a running script once, and says which step cannot be suspended', async ({ owner }) => {
  await owner.up(python('stt'));
  const text = 'reelhost submit --step text stt name=x until=heard';
  const id = await script(owner, `reelhost submit --step a -- sh -c '${WORK}'; ${text}`);
  await shows(owner, 'step a: running');
  expect(await owner.ok('priority', '5', id)).toContain('has priority 5');
  await eventually(async () =>
    expect(await json(owner, 'pause', '--now')).toMatchObject({ running: 0, suspended: [{ id, name: NAME }] }),
  );
  await owner.ok('resume');

  owner.write('go');
  await shows(owner, 'step text: listening');
  expect(await owner.ok('status')).toMatch(/\.mov {2}step text: listening/);
  expect((await top(owner)).running).toMatchObject([{ name: NAME, step: 'step text: listening', priority: 5 }]);
  expect(await json(owner, 'pause')).toMatchObject({ running: 1 });
  expect(await json(owner, 'pause', '--now')).toMatchObject({
    suspended: [],
    notSuspended: [{ id, reason: 'its step text runs on' }],
  });
  await owner.ok('resume');
  expect(await owner.ok('cancel', '--all')).toBe('cancelled 1 job: 0 waiting, 1 running');
});

test('does not show the error of an earlier attempt as that of a running script', async ({ owner }) => {
  await owner.up('');
  const text = `[ -e tried ] || { touch tried; exit 3; }; reelhost submit --step a -- sh -c '${WORK}'`;
  const id = await owner.ok('submit', '--retries', '1', '--', 'sh', '-ec', text);
  await shows(owner, 'step a: running');
  expect(await owner.ok('jobs', id)).toMatch(/^last error command_failed: sh exited with code 3/m);
  owner.write('go');
});

test('keeps many waiting steps out of lists and counts', async ({ owner }) => {
  await owner.up('');
  const id = await script(owner, WORK);
  await shows(owner, 'running');
  const other = await owner.ok('submit', '--', 'echo', 'other');
  await owner.ask((client) =>
    Promise.all(
      Array.from({ length: 600 }, (_, at) => client.enqueue({ task: 'none', args: {}, parent: id, step: `s${at}` })),
    ),
  );
  expect((await json(owner, 'jobs')).jobs).toMatchObject([{ id: other }, { id }]);
  expect(await owner.ok('status')).toContain('1 job waiting');
  expect(await top(owner)).toMatchObject({ waiting: [{ id: other }], unlisted: 0 });
  expect((await owner.job(id)).steps).toHaveLength(600);
  const details = await owner.ok('jobs', id);
  expect(details).toContain('8 shown of 600 steps');
  expect(details).toMatch(/^s599 .* waiting for an executor/m);
  expect(await json(owner, 'stop', '--drain')).toMatchObject({ jobs: 1 });
});
