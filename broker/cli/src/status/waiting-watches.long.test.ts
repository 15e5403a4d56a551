/** What `status`, `health`, the notices and the filters say about the files that a watch has left. */
import { closeSync, mkdirSync, openSync, readdirSync, statSync, symlinkSync, writeSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'vitest';
import { notices, submit, table, test } from '../../tests/notified-owner.js';
import { eventually } from '../../tests/owner.js';
import { addThreeFiles, codes, HOST, move, states, TASK, untilWatch, WATCH } from '../../tests/waiting-watch.js';

test('a pause, files that do not count and an absent card leave the host healthy', async ({ owner, time }) => {
  owner.write('in/bad', 'fails');
  owner.write('in/empty');
  symlinkSync('bad', join(owner.dir, 'in/link'));
  const upload = openSync(join(owner.dir, 'in/upload'), 'w');
  writeSync(upload, 'good');
  await owner.up(HOST + WATCH);
  await eventually(async () => expect(await owner.ok('jobs', '--failed')).toContain('bad'));
  await addThreeFiles(owner);
  await time.pass(75_000);
  expect(notices(owner)).toEqual([]);
  expect(await owner.ok('health')).toBe('ok');
  expect(await owner.ok('status')).toMatch(/^work +paused.*^watch +in, \S+\/in, 3 files left$/ms);

  const further = `the watch of ${owner.dir}/in has 2 further files without a job, which this command cannot see yet`;
  const says = async (...words: string[]) => (await owner.run(...words)).err.includes(further);
  expect(await says('wait', '--all', '--timeout', '1s')).toBe(true);
  expect(await says('priority', '5', '--task', 'note')).toBe(true);
  expect(await says('cancel', '--find', 'no such name')).toBe(true);
  expect(await says('cancel', '--task', 'command')).toBe(false);
  // The pause makes the queue known, so that the filter is not refused.
  await owner.ok('pause', '--queue', 'other');
  expect(await owner.run('cancel', '--queue', 'other')).toMatchObject({
    code: 0,
    err: expect.not.stringContaining(further),
  });
  await owner.ok('resume', '--queue', 'other');
  expect(await says('priority', '5', '--queue', 'default')).toBe(true);
  expect(await says('wait', '--failed')).toBe(false);

  await owner.ok('resume');
  await time.untilNotices(1);
  expect(notices(owner)).toEqual([expect.stringMatching(/^idle\|\w+\|4 jobs: 3 done, 1 failed$/)]);

  move(owner, 'in', 'card');
  closeSync(upload);
  await untilWatch(owner, { left: 0, reason: `${owner.dir}/in no longer exists` });
  const folder = join(owner.places.stateDir, 'watch-status');
  const written = () => readdirSync(folder).map((name) => statSync(join(folder, name)).mtimeMs);
  const before = written();
  await submit(owner, '--', 'true');
  await time.pass(75_000);
  expect(states(owner)).toEqual(['idle', 'idle']);
  expect(await owner.ok('status')).toContain('/in no longer exists');
  expect(written()).toEqual(before);
});

test('files that have gone with their folder stay left, also after a restart', async ({ owner, time }) => {
  mkdirSync(join(owner.dir, 'in'));
  await owner.up(HOST + WATCH);
  await addThreeFiles(owner);
  move(owner, 'in', 'away');
  await owner.ok('resume');
  await untilWatch(owner, { left: 2, further: 2, isDiskFault: true });
  await time.untilNotices(1);
  const problem = `watch in has 2 files left: ${owner.dir}/in no longer exists`;
  expect(notices(owner)).toEqual([`unhealthy|host|${problem}`]);
  expect(await owner.run('health')).toMatchObject({ code: 4, out: `${problem}\n` });
  expect(await owner.ok('health', '--live')).toBe('ok');

  await owner.ok('stop', '--wait');
  expect((await owner.status()).watches).toEqual([]);
  // The longer settle time stands for a share, whose files count as still being written for a minute.
  await owner.up(table(['idle']) + TASK + WATCH.replace('settle_sec = 1', 'settle_sec = 60'));
  await untilWatch(owner, { left: 2, isDiskFault: true });
  expect(await codes(owner)).toContain('watch_held');
  for (const name of ['b', 'c']) owner.write(`away/${name}`, 'good');
  move(owner, 'away', 'in');
  await time.untilNotices(2);
  expect([notices(owner)[1], owner.runs()]).toEqual([expect.stringMatching(/^idle.*2 done, 1 failed$/), ['b', 'c']]);
  expect(await codes(owner)).toEqual([]);
});

test.for([
  { end: 'completes', file: 'good', left: 0, troubles: [] },
  { end: 'fails', file: 'bad', left: 1, troubles: ['watch_held'] },
])('an absent card counts by its last job, which $end during a stop', async (facts, { owner }) => {
  const host = TASK.replace('grep', 'touch ~/began; until [ -e ~/go ]; do sleep 0.1; done; grep') + WATCH;
  owner.write('in/a', facts.file);
  await owner.up(host);
  await eventually(() => statSync(join(owner.dir, 'began')));
  const stop = owner.start('stop', '--wait');
  await eventually(async () => expect((await owner.status()).watches).toEqual([]));
  owner.write('go');
  await stop.ended;
  move(owner, 'in', 'card');
  await owner.up(host);
  await untilWatch(owner, { left: facts.left, isDiskFault: true });
  await eventually(async () => expect(await codes(owner)).toEqual(facts.troubles));
});

test.for([
  { end: 'completes', task: TASK.replace('grep -q good "$0"', 'true'), left: 2 },
  { end: 'fails', task: TASK, left: 3 },
])('a job that is queued across a restart and then $end leaves $left of 3 files', async ({ task, left }, { owner }) => {
  const restart = async () => {
    await owner.ok('stop', '--wait');
    await owner.up(task + WATCH);
  };
  mkdirSync(join(owner.dir, 'in'));
  await owner.up(task + WATCH);
  await addThreeFiles(owner);
  move(owner, 'in', 'card');
  await restart();
  await untilWatch(owner, { left: 3, isDiskFault: true });
  await owner.ok('resume');
  await eventually(async () => expect(await owner.ok('jobs', '--all')).toMatch(/1 job: 1 (done|failed)/));
  await untilWatch(owner, { left });
  await restart();
  await untilWatch(owner, { left, isDiskFault: true });
});

test('files that arrive while the output folder is missing are left, at the start and later', async ({ owner }) => {
  mkdirSync(join(owner.dir, 'in'));
  await owner.up(`${HOST + WATCH}out = "~/disk/out"\n`);
  for (const name of ['a', 'b']) {
    await untilWatch(owner, { left: 0, isDiskFault: true });
    expect(await codes(owner)).not.toContain('watch_held');
    owner.write(`in/${name}`, 'good');
    await untilWatch(owner, { left: 1, reason: expect.stringContaining('disk/out') });
    expect(await codes(owner)).toContain('watch_held');
    mkdirSync(join(owner.dir, 'disk/out'), { recursive: true });
    await untilWatch(owner, { left: 0, reason: null });
    move(owner, 'disk', `disk-${name}`);
  }
  expect(owner.runs()).toEqual(['a', 'b']);
});

test('a watch that was started by hand counts until it is killed, and is not idle before', async ({ owner }) => {
  await owner.up(HOST);
  await owner.ok('pause');
  for (const name of ['a', 'b', 'c']) owner.write(`in/${name}`, 'good');
  const watch = owner.start('watch', 'in', '--task', 'note', '--settle', '50ms');
  await untilWatch(owner, { left: 3, further: 2 });
  owner.remove('in/c');
  await untilWatch(owner, { left: 2, further: 1 });
  expect(await owner.ok('status')).toContain(`watch     process ${watch.child.pid}, ${owner.dir}/in, 2 files left`);
  watch.child.kill('SIGKILL');
  expect((await watch.ended).out).not.toContain('"idle"');
  expect((await owner.status()).watches).toEqual([]);
});
