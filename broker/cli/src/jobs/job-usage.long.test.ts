/** A finished job says what it used, on a real host. */
import { readPeakMemory } from '@reelhost/daemon/output/peak-memory';
import { outputDirOf } from '@reelhost/daemon/output/pieces';
import { requires } from '@reelhost/fixtures/harness';
import { expect } from 'vitest';
import { eventually, test } from '../../tests/owner.js';

const MIB = 1_048_576;
/** Holds 200 MiB until the file `go` exists. `argv[1]` forked workers share them. It exits with `argv[2]`. */
const HOLD = `import os, sys, time
data = b"x" * (200 << 20)
for _ in range(int(sys.argv[1])):
    if os.fork() == 0: break
while not os.path.exists("go"): time.sleep(0.1)
sys.exit(int(sys.argv[2]))
`;
const CONFIG = `[resources]
gpu = ["7", "7"]

[[task]]
name = "hold"
command = ["python3", "hold.py", "3", "0"]
outputs = []
`;

/** Waits until a sample of the running job exceeds `bytes`. */
function sampled(owner, id, bytes) {
  const outputDir = outputDirOf(owner.places.stateDir);
  return eventually(() => expect(readPeakMemory(outputDir, id, 0)).toBeGreaterThan(bytes));
}

test.runIf(requires('python'))('a job shows the memory and the units of its last attempt', async ({ owner }) => {
  owner.write('hold.py', HOLD);
  await owner.up(CONFIG);
  const shell = ['sh', '-c', 'python3 hold.py 0 1; exit $?'];
  const command = await owner.ok('submit', '--no-outputs', '--uses', 'gpu=2', '--', ...shell);
  const task = await owner.ok('submit', 'hold');
  for (const id of [command, task]) await sampled(owner, id, 200 * MIB);
  owner.write('go');
  await owner.run('wait', command, task);
  expect((await owner.job(command)).usedUnits).toEqual({ gpu: ['7'] });
  await owner.ok('stop', '--wait');
  for (const id of [command, task]) {
    const { peakMemoryBytes } = await owner.job(id);
    expect(peakMemoryBytes).toBeGreaterThan(200 * MIB);
    expect(peakMemoryBytes).toBeLessThan(240 * MIB);
  }
  expect(await owner.ok('jobs', command)).toMatch(/^used +2\d\d MiB, gpu 7$/m);
  expect(await owner.ok('wait', task)).toBe('{"exitCode":0,"stdout":"","stderr":""}');

  // The next attempt fails before its program starts, so the figure of the first one must not show.
  await owner.up();
  owner.write('once', '#!/bin/sh\nrm once; until test -e end; do sleep 0.1; done; exit 1\n', 0o700);
  const once = await owner.ok('submit', '--no-outputs', '--uses', 'gpu', '--', './once');
  await sampled(owner, once, 0);
  owner.write('end');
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
  const source = ['-re', '-f', 'lavfi', '-i', 'testsrc=d=600:s=160x120:r=10'];
  const ids = [
    await owner.ok('run', '--detach', '--', ...source, 'a.mp4'),
    await owner.ok('run', '--detach', '--unchecked', '--', ...source, 'b.mp4'),
  ];
  for (const id of ids) {
    await sampled(owner, id, MIB);
    await owner.ok('cancel', id);
    await owner.ended(id);
    expect((await owner.job(id)).peakMemoryBytes).toBeGreaterThan(MIB);
  }
});
