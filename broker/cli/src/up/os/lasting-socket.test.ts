import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { writeHostFile } from '@reelhost/daemon/host/host-files';
import { processMark } from '@reelhost/daemon/platform/processes';
import { expect, onTestFinished, test } from 'vitest';
import { runningHost } from '../../config/paths.js';
import { belongsToLogin } from './lasting-socket.js';

function host() {
  const stateDir = mkdtempSync(join(tmpdir(), 'rh-lasting-'));
  onTestFinished(() => rmSync(stateDir, { recursive: true }));
  const runtime = join(stateDir, 'runtime');
  const socket = join(runtime, 'tay', 'tay.sock');
  const lasting = { socket: join(stateDir, 'lasting'), pid: process.pid, mark: processMark(process.pid) };
  const note = (more = {}) =>
    writeHostFile(stateDir, 'brokerAddress', { schema: 'reelhost.broker-address/1', socket, ...more });
  return { stateDir, runtime, socket, lasting, note };
}

test('only the default socket of a login gets a persistent socket', () => {
  const { stateDir, runtime, socket } = host();
  const sockets = [socket, join(runtime, 'own.sock'), '/run/tay/tay.sock', '/mistyped/tay/tay.sock'];
  const env = { XDG_RUNTIME_DIR: runtime };
  expect(sockets.filter((path) => belongsToLogin({ socket: path, stateDir }, env))).toEqual([socket]);
});

test("cron recognises that socket by the last host's note, also by one of 0.8.0 after a logout", () => {
  const { stateDir, runtime, socket, lasting, note } = host();
  note();
  expect(belongsToLogin({ socket, stateDir }, {})).toBe(true);
  mkdirSync(runtime);
  note({ lasting });
  expect(belongsToLogin({ socket, stateDir }, {})).toBe(true);
});

test('a command uses the persistent socket only while it can see that socket and its broker', () => {
  const { stateDir, socket, lasting, note } = host();
  note({ lasting });
  expect(runningHost({ stateDir }, {}).socket).toBe(socket);
  writeFileSync(lasting.socket, '');
  for (const named of [undefined, socket, lasting.socket])
    expect(runningHost({ stateDir, socket: named }, {})).toMatchObject({
      socket: lasting.socket,
      publicSocket: socket,
    });
  expect(runningHost({ stateDir, socket: '/other.sock' }, {}).socket).toBe('/other.sock');
  note({ lasting: { ...lasting, mark: 'of another machine' } });
  expect(runningHost({ stateDir }, {}).socket).toBe(socket);
});

test("a job's command finds its executor's socket after a logout", () => {
  const { stateDir, socket, lasting, note } = host();
  note({ lasting });
  writeFileSync(join(stateDir, 'stt'), '');
  expect(runningHost({ stateDir }, { TAY_SOCKET_PATH: join(socket, '../stt') }).socket).toBe(join(stateDir, 'stt'));
});
