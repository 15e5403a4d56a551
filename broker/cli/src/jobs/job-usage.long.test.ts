/** A finished job says what it used, on a real host. */
import { requires } from '@reelhost/fixtures/harness';
import { expect } from 'vitest';
import { test } from '../../tests/owner.js';

const MIB = 1_048_576;
/** Holds 200 MiB for five seconds, which `argv[1]` forked workers share. It exits with `argv[2]`. */
const HOLD = `import os, sys, time
data = b"x" * (200 << 20)
for _ in range(int(sys.argv[1])):
    if os.fork() == 0:
        time.sleep(5)
        os._exit(0)
time.sleep(5)
del data
sys.exit(int(sys.argv[2]))
`;
const CONFIG = `[resources]
gpu = ["7"]

[[task]]
name = "hold"
command = ["python3", "hold.py", "3", "0"]
outputs = []
`;

test.runIf(requires('python'))('a job shows the memory and the units of its last attempt', async ({ owner }) => {
  owner.write('hold.py', HOLD);
  await owner.up(CONFIG);
  const command = await owner.ok(
    'submit',
    '--no-outputs',
    '--uses',
    'gpu',
    '--',
    'sh',
    '-c',
    'python3 hold.py 0 1; exit $?',
  );
  const task = await owner.ok('submit', 'hold');
  await owner.run('wait', command, task);
  await owner.ok('stop', '--wait');
  for (const id of [command, task]) {
    const { peakMemoryBytes } = await owner.job(id);
    expect(peakMemoryBytes).toBeGreaterThan(200 * MIB);
    expect(peakMemoryBytes).toBeLessThan(240 * MIB);
  }
  expect(await owner.ok('jobs', command)).toMatch(/^used +2\d\d MiB, gpu 7$/m);
  expect(await owner.ok('wait', task)).toBe('{"exitCode":0,"stdout":""}');

  // The next attempt fails before its program starts, so the figure of the first one must not show.
  await owner.up();
  owner.write('once', '#!/bin/sh\nrm once; sleep 5; exit 1\n', 0o700);
  const once = await owner.ok('submit', '--no-outputs', '--uses', 'gpu', '--', './once');
  await owner.ended(once);
  expect((await owner.job(once)).peakMemoryBytes).toBeGreaterThan(0);
  await owner.run('retry', once, '--wait');
  expect(await owner.job(once)).toMatchObject({
    attempt: 2,
    peakMemoryBytes: null,
    usedUnits: { gpu: ['7'] },
    units: {},
  });
  expect(await owner.ok('jobs', once)).toMatch(/^used +gpu 7$/m);
});

test('an encode shows its memory', async ({ owner }) => {
  const source = ['-re', '-f', 'lavfi', '-i', 'testsrc=d=6:s=160x120:r=10'];
  await Promise.all([
    owner.ok('run', '--', ...source, 'a.mp4'),
    owner.ok('run', '--unchecked', '--', ...source, 'b.mp4'),
  ]);
  const { jobs } = JSON.parse(await owner.ok('jobs', '--json'));
  expect(jobs).toHaveLength(2);
  for (const { id } of jobs) expect((await owner.job(id)).peakMemoryBytes).toBeGreaterThan(MIB);
});
