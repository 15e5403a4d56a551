import { expect } from 'vitest';
import { eventually, test } from '../../tests/owner.js';

test("clean keeps a watch's job until the watch has its outcome", async ({ owner }) => {
  const script = 'echo ran >> runs; until [ -e end ]; do sleep 0.1; done';
  await owner.up(`[[task]]\nname = "ingest"\ncommand = ["sh", "-c", "${script}", "{file}"]\noutputs = []\n`);
  owner.write('in/a.mp4', 'data');
  const watch = ['watch', 'in', '--task', 'ingest', '--args', '{"file":"{in}"}', '--settle', '200ms'];
  const first = owner.start(...watch);
  await eventually(() => expect(owner.runs()).toEqual(['ran']));
  first.child.kill('SIGINT');
  await first.ended;
  owner.write('end');
  await owner.ok('wait', '--all');
  expect(await owner.ok('clean')).toBe('removed 0 jobs');
  expect(await owner.ok(...watch, '--once')).toContain('"event":"done"');
  expect(await owner.ok('clean')).toBe('removed 1 job');
  expect(owner.runs()).toEqual(['ran']);
});
