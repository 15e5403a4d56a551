/** The commands find the files of a host whose configuration sets `state_dir`. */
import { mkdirSync } from 'node:fs';
import { readGate } from '@reelhost/daemon/pauses/work-gate';
import { expect } from 'vitest';
import { eventually, test } from '../../tests/owner.js';

const CONFIG = `state_dir = "~/own"
[[task]]
name = "note"
command = ["true", "{file}"]
outputs = []
[[watch]]
folder = "~/in"
task = "note"
settle_sec = 1
`;

test('pause, reload, stop, the filters and a watch started by hand reach the host', async ({ owner }) => {
  for (const folder of [`${owner.dir}/in`, owner.places.stateDir]) mkdirSync(folder, { recursive: true });
  const up = await owner.up(CONFIG);
  try {
    await owner.ok('pause');
    expect(await owner.ok('status')).toMatch(/^work +paused/m);
    for (const name of ['a', 'b', 'c']) owner.write(`in/${name}`, 'text');
    await eventually(async () => expect(await owner.ok('status')).toContain('3 files left'));
    expect((await owner.run('priority', '5', '--task', 'note')).err).toContain('further files');
    for (const name of ['d', 'e']) owner.write(`hand/${name}`, 'text');
    const watch = owner.start('watch', 'hand', '--task', 'note', '--settle', '50ms');
    await eventually(async () => expect(await owner.ok('status')).toContain('/hand, 2 files left'));
    watch.child.kill();
    await watch.ended;
    await owner.ok('reload');
    await owner.ok('stop', '--wait');
  } finally {
    up.child.kill();
    await up.ended;
  }
});

test('a pause of a stopped host holds for `up` and for a host on demand, and one resume ends it', async ({ owner }) => {
  const pauses = async () => {
    const { work, pauses } = JSON.parse((await owner.run('status', '--json')).out);
    return [work.code === 'owner', pauses.length];
  };
  const both = async (command: string) => {
    await owner.ok(command);
    await owner.ok(command, '--queue', 'night');
  };
  const onDemand = async (expected) => {
    await owner.ok('submit', '--', 'true');
    expect(await pauses()).toEqual(expected);
    await owner.ok('stop', '--now', '--wait');
  };
  mkdirSync(owner.places.stateDir, { recursive: true });
  owner.configure('state_dir = "~/own"\n');
  await both('pause');
  await onDemand([true, 1]);
  const up = await owner.up();
  try {
    expect(await pauses()).toEqual([true, 1]);
    await both('resume');
  } finally {
    up.child.kill();
    await up.ended;
  }
  await onDemand([false, 0]);
});

test('a broken configuration does not prevent a pause, but causes a warning', async ({ owner }) => {
  mkdirSync(owner.places.stateDir, { recursive: true });
  for (const config of ['state_dir = 1\n', 'state_dir = "~/own\n']) {
    owner.configure(config);
    expect(await owner.run('pause')).toMatchObject({ code: 0, err: expect.stringContaining('cannot be used') });
    expect(readGate(owner.places.stateDir).code).toBe('owner');
    expect(await owner.run('resume')).toMatchObject({ code: 0 });
  }
});

test('a mistake in another key changes nothing about a pause', async ({ owner }) => {
  const [usual, own] = [owner.places.stateDir, `${owner.dir}/own`];
  mkdirSync(usual, { recursive: true });
  owner.configure('# state_dir = "~/own"\nmistake = 1\n');
  expect(await owner.run('pause')).toMatchObject({ code: 0, err: '' });
  expect(readGate(usual).code).toBe('owner');
  owner.configure(`state_dir = "${own}"\nmistake = 1\n`);
  await owner.ok('pause');
  expect(readGate(own).code).toBe('owner');
  await owner.ok('resume');
  expect(readGate(own).code).not.toBe('owner');
  // The default directory is no longer this host's, so its pause stays.
  expect(readGate(usual).code).toBe('owner');
});

test('resume --socket leaves the pause of a stopped host that has another socket', async ({ owner }) => {
  await owner.ok('submit', '--', 'true');
  await owner.ok('pause');
  await owner.ok('stop', '--now', '--wait');
  const socket = `${owner.dir}/own.sock`;
  const up = await owner.up(`state_dir = "~/own"\nsocket = "${socket}"\n`);
  try {
    await owner.ok('resume', '--socket', socket);
    expect(readGate(owner.places.stateDir).code).toBe('owner');
  } finally {
    up.child.kill();
    await up.ended;
  }
});
