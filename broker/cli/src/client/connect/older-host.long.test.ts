/** After an upgrade, the new command meets the old host until that restarts. A proxy makes the host report a version. */
import { once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import { createServer, connect as dial } from 'node:net';
import { join } from 'node:path';
import { requires, Tmux } from '@reelhost/fixtures/harness';
import { expect, onTestFinished, vi } from 'vitest';
import { eventually, test } from '../../../tests/owner.js';
import { PREVIOUS_RELEASE, version } from '../../version.js';
import { readUpStatus, upStatusFile } from '../state-dir/status-file.js';
import { connect, requireCurrentRelease } from './connection.js';

const CONFIG = '[[task]]\nname = "note"\ncommand = ["true"]\n';
const REFUSAL = `the running host is version 0.15.0, and this command (${version}) needs 0.16.0 or later; restart the host`;

/** Serves the owner's host on another socket, on which it reports `host.reported`. */
async function hostOf(owner, reported) {
  const socket = join(owner.dir, 'old.sock');
  const clients = new Set();
  const drop = () => {
    for (const client of clients) client.destroy();
  };
  const host = { reported, socket, drop, run: (command, ...words) => owner.run(command, '--socket', socket, ...words) };
  const proxy = createServer((client) => {
    const broker = dial(owner.places.socket);
    // Both texts must have the same length, because a frame begins with its own.
    const [real, shown] = [version, host.reported.padEnd(version.length, '0')].map((each) => `"version":"${each}"`);
    clients.add(client);
    client.on('close', () => broker.destroy()).on('error', () => undefined);
    client.pipe(broker);
    broker.on('data', (data) => client.write(data.toString('latin1').replaceAll(real, shown), 'latin1'));
    broker.on('close', () => client.end()).on('error', () => undefined);
  });
  await once(proxy.listen(socket), 'listening');
  onTestFinished(() => void proxy.close());
  return host;
}

test('a host of 0.15.0 is refused by each way of reaching it, and status and doctor show it', async ({ owner }) => {
  await owner.up(CONFIG);
  const id = await owner.ok('submit', 'note');
  const host = await hostOf(owner, '0.15.0');
  owner.write('a.txt', 'a');
  for (const words of [
    ['submit', 'note'],
    ['submit', '--', 'true'],
    ['watch', '.', '--once', '--task', 'note'],
    ['jobs'],
    ['wait', id],
    ['remove', id],
    ['schedules'],
    ['pause'],
    ['resume'],
    ['pause', 'note'],
    ['edit', '--failed'],
    ['reload'],
    ['restart', 'broker'],
  ]) {
    const { code, err } = await host.run(...words);
    expect({ words, code, err }).toEqual({ words, code: 4, err: expect.stringContaining(REFUSAL) });
    expect(err).toContain('reelhost stop --wait');
  }
  expect(JSON.parse(await owner.ok('jobs', '--json')).jobs).toMatchObject([{ id }]);
  const { warnings, work } = JSON.parse((await host.run('status', '--json')).out);
  expect(work.isOpen).toBe(true);
  expect(warnings).toContainEqual(
    expect.objectContaining({ code: 'host_outdated', message: expect.stringContaining('needs 0.16.0 or later') }),
  );
  expect((await host.run('doctor')).out).toContain('the running host is version 0.15.0');
}, 180_000);

test('leave refuses a host of 0.15.0, and keeps the configuration', async ({ owner }) => {
  await owner.up(CONFIG);
  const host = await hostOf(owner, '0.15.0');
  const paired = `${CONFIG}[bridge]\ngateway = "wss://127.0.0.1:1"\ndevice_id = "d"\ndevice_key = "d.pem"\n`;
  owner.configure(paired);
  const { code, err } = await owner.spawn('env', `TAY_SOCKET_PATH=${host.socket}`, 'reelhost', 'leave').ended;
  expect({ code, err }).toEqual({ code: 4, err: expect.stringContaining(REFUSAL) });
  expect(readFileSync(join(owner.dir, 'home/config/config.toml'), 'utf8')).toBe(paired);
});

test.runIf(requires('program:tmux'))('top refuses a host of 0.15.0', async ({ owner }) => {
  await owner.up(CONFIG);
  const host = await hostOf(owner, '0.15.0');
  const tmux = await Tmux.start({ dir: owner.dir, env: { ...owner.env, SHELL: '/bin/sh' }, columns: 250, rows: 24 });
  try {
    await tmux.press(`reelhost top --socket ${host.socket}; echo "exit $?"`, 'Enter');
    expect(await tmux.shows(/exit 4/)).toContain(REFUSAL);
  } finally {
    await tmux.close();
  }
});

test.for([[[]], [['--drain']], [['--now']]])('stop %j stops a host of 0.15.0', async ([flags], { owner }) => {
  await owner.up(CONFIG);
  const host = await hostOf(owner, '0.15.0');
  const { code, out } = await host.run('stop', '--wait', '--json', ...flags);
  expect([code, JSON.parse(out).stopped]).toEqual([0, true]);
});

test('stop --drain signals a host that takes no requests', async ({ owner }) => {
  await owner.up(CONFIG);
  await withoutStatusFields(owner, 'stopping', 'takesStop');
  expect(await owner.run('stop', '--drain', '--wait')).toMatchObject({
    code: 0,
    out: expect.stringContaining('stopped after'),
    err: expect.stringContaining('too old for --drain'),
  });
});

test('a host of 0.16.0 works', async ({ owner }) => {
  await owner.up(CONFIG);
  const host = await hostOf(owner, '0.16.0');
  const named = ['pause', 'resume'].map((command) => [command, 'note']);
  for (const words of [['submit', 'note', '--wait'], ['pause'], ['resume'], ...named, ['edit', '--failed'], ['reload']])
    expect({ words, ...(await host.run(...words)) }).toMatchObject({ words, code: 0 });
  const { out } = await host.run('submit', 'note', '--name', 'mine');
  expect(await owner.inspect(out.trim())).toMatchObject({ name: 'mine', named: true });
  expect(await host.run('jobs')).toMatchObject({ code: 0, err: expect.stringContaining('is version 0.16.0, older') });
});

test.runIf(requires('system-ffmpeg'))("run shows ffmpeg's log under a host of 0.16.0", async ({ owner }) => {
  await owner.up('[[executor]]\nname = "ffmpeg"');
  const host = await hostOf(owner, PREVIOUS_RELEASE);
  const ended = await host.run('run', '--', 'ffmpeg', '-f', 'lavfi', '-i', 'sine=d=0.1', 'tone.wav');
  expect(ended).toMatchObject({ code: 0, err: expect.stringContaining('Stream mapping:') });
  expect(readFileSync(join(owner.dir, 'tone.wav'), 'latin1')).toMatch(/^RIFF/);
});

test('a client that reconnects to a host of 0.15.0 names it and closes', async ({ owner }) => {
  await owner.up(CONFIG);
  const host = await hostOf(owner, PREVIOUS_RELEASE);
  const client = await connect(host.socket, 'wait', {});
  const written = vi.spyOn(process.stderr, 'write').mockReturnValue(true);
  onTestFinished(() => written.mockRestore());
  host.reported = '0.15.0';
  host.drop();
  await eventually(async () => expect(written.mock.calls.join()).toContain(REFUSAL));
  await expect(client.inspect('stats')).rejects.toMatchObject({ code: 'client_closed' });
});

test('a new feature needs both the broker and `up` of this release', async ({ owner }) => {
  await owner.up(CONFIG);
  const host = await hostOf(owner, PREVIOUS_RELEASE);
  const [previous, current] = await Promise.all([host.socket, owner.places.socket].map((at) => connect(at, 'run', {})));
  onTestFinished(() => Promise.all([previous.close(), current.close()]));
  const refusal = `the running host is version 0.16.0, and --new needs ${version}; restart the host`;
  expect(() => requireCurrentRelease(previous, '--new')).toThrow(refusal);
  expect(() => requireCurrentRelease(current, '--new')).not.toThrow();
  const { stateDir } = owner.places;
  await owner.ok('submit', 'note', '--wait');
  writeFileSync(upStatusFile(stateDir), JSON.stringify({ ...readUpStatus(stateDir), version: PREVIOUS_RELEASE }));
  expect(() => requireCurrentRelease(current, '--new')).toThrow(refusal);
});

test("another maker's broker, which reports no version, is not taken for an old host", async ({ owner }) => {
  const tay = createServer((peer) =>
    peer.once('data', (hello) => {
      const { request_id } = JSON.parse(hello.subarray(4));
      const reply = Buffer.from(`....${JSON.stringify({ version: 1, type: 'hello_ok', request_id })}`);
      reply.writeUInt32BE(reply.length - 4);
      peer.write(reply);
    }),
  );
  const socket = join(owner.dir, 'tay.sock');
  await once(tay.listen(socket), 'listening');
  onTestFinished(() => void tay.close());
  const client = await connect(socket, 'run', { reconnect: false });
  onTestFinished(() => client.close());
  expect(client.isConnected).toBe(true);
  expect(() => requireCurrentRelease(client, '--new')).toThrow('--new needs a reelhost broker');
});

/** Makes the status file look like an older `up`'s. It waits until the task is served, so that `up` has no more to write. */
async function withoutStatusFields(owner, ...names) {
  await owner.ok('submit', 'note', '--wait');
  const { stateDir } = owner.places;
  const kept = Object.entries(readUpStatus(stateDir)).filter(([name]) => !names.includes(name));
  writeFileSync(upStatusFile(stateDir), JSON.stringify(Object.fromEntries(kept)));
}
