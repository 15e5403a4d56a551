/** When an idle bridge leaves its status file alone, and when it must not. */
import { mkdirSync, mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { connect } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { expect, onTestFinished, test } from 'vitest';
import { openStatusFile } from './status-file.js';
import { Rig } from './upstreams/reelbolt/core/rig.test-kit.js';
import { statusOf } from './upstreams/reelbolt/core/status.js';

function open(rig = new Rig().connected(), folder = 'state') {
  const base = mkdtempSync(join(tmpdir(), 'status-'));
  const stateDir = join(base, folder);
  mkdirSync(stateDir);
  const [file, socket] = [join(stateDir, 'bridge.status.json'), join(stateDir, 'bridge.sock')];
  writeFileSync(socket, 'left by a killed bridge');
  let now = rig.now;
  const pause = { pauseCode: null, pauseNote: null, pausedUntil: null };
  const facts = { gateway: 'wss://runner.example/v1/connect', name: 'a', kind: 'device', version: '0.1.0' } as const;
  const view = () => statusOf(rig.state, rig.now);
  const status = openStatusFile(
    { stateDir, name: 'bridgeStatus' },
    facts,
    () => now,
    view,
    () => pause,
  );
  onTestFinished(() => {
    status.close();
    rmSync(base, { recursive: true });
  });
  const writesIn = (ms: number): boolean => {
    const inode = () => statSync(file, { throwIfNoEntry: false })?.ino;
    const before = inode();
    now += ms;
    status.update();
    return inode() !== before;
  };
  return { file, socket, pause, writesIn, confirmedMs: async () => Number(await text(connect(socket))) };
}

test('an idle bridge writes only a change, and confirms the file on a private socket', async () => {
  const { writesIn, confirmedMs, pause, socket } = open();
  expect([writesIn(5_000), writesIn(60_000), writesIn(1_000)]).toEqual([false, false, false]);
  expect(await confirmedMs()).toBe(1_000);
  expect(statSync(socket).mode & 0o777).toBe(0o600);
  pause.pauseCode = 'owner';
  expect(writesIn(0)).toBe(true);
});

test('a bridge with a job refreshes the file', () => {
  expect(open(new Rig().connected().held()).writesIn(5_000)).toBe(true);
});

test('a bridge refreshes the file if its socket has no valid path, or was removed', () => {
  expect(open(undefined, 'long'.repeat(30)).writesIn(5_000)).toBe(true);
  const { socket, writesIn } = open();
  rmSync(socket);
  expect(writesIn(5_000)).toBe(true);
});

test('a file that cannot be written is not confirmed, and is restored as soon as possible', async () => {
  const { file, writesIn, confirmedMs } = open();
  rmSync(file);
  mkdirSync(file);
  writesIn(20_000);
  expect(await confirmedMs()).toBe(20_000);
  rmSync(file, { recursive: true });
  writesIn(5_000);
  expect(JSON.parse(readFileSync(file, 'utf8')).state).toBe('connected');
  expect(await confirmedMs()).toBe(0);
});
