/** Clients and executors speak only to a broker of this user or of root: a second user listens where ours should be. */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { chmodSync, chownSync, mkdirSync, mkdtempSync, realpathSync, rmSync, symlinkSync } from 'node:fs';
import { createServer, type Server } from 'node:net';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { requires, SharedBuild } from '@reelhost/fixtures/harness';
import { afterAll, afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { BrokerClient } from './client.js';
import { createExecutor } from './local-executor.js';

const build = new SharedBuild();
afterAll(() => build.close());
const STRANGER = 65_534;
const isRoot = requires('root');
let home = '';
let stranger: ChildProcess | undefined;
let ours: Server | undefined;

beforeEach(() => {
  home = realpathSync(mkdtempSync(join(tmpdir(), 'rh-owner-')));
  chmodSync(home, 0o1777);
});
afterEach(async () => {
  vi.unstubAllEnvs();
  if (stranger !== undefined && stranger.exitCode === null) {
    stranger.kill('SIGKILL');
    await once(stranger, 'exit');
  }
  stranger = undefined;
  await new Promise((resolve) => (ours === undefined ? resolve(0) : ours.close(resolve)));
  ours = undefined;
  rmSync(home, { recursive: true });
});

/** Another user listens at the path and writes down what is sent. */
async function listenAsStranger(path: string, mode = 0o666): Promise<() => string> {
  const program = `const fs = require('fs'); fs.mkdirSync(require('path').dirname(process.argv[1]), { recursive: true });
    require('net').createServer((c) => c.on('data', (d) => process.stdout.write(d))).listen(process.argv[1], () => {
      fs.chmodSync(process.argv[1], ${mode}); process.stdout.write('listening'); });`;
  stranger = spawn(build.node, ['-e', program, path], {
    uid: STRANGER,
    gid: STRANGER,
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  let heard = '';
  stranger.stdout?.on('data', (data: Buffer) => {
    heard += data.toString();
  });
  while (!heard.startsWith('listening')) await once(stranger.stdout ?? stranger, 'data');
  return () => heard.slice('listening'.length);
}

async function listenOurselves(path: string): Promise<void> {
  mkdirSync(dirname(path), { recursive: true });
  const server = createServer((socket) => socket.destroy());
  ours = server;
  await new Promise<void>((resolve) => server.listen(path, resolve));
}

describe.runIf(isRoot)('a broker of another user', () => {
  it.each(['run/tay.sock', 'tay.sock'])('is sent nothing, by clients and by executors: %s', async (name) => {
    const socketPath = join(home, name);
    const heard = await listenAsStranger(socketPath);
    const refused = {
      code: 'socket_forbidden',
      message: expect.stringMatching(/belongs to user 65534 \(mode 0\d+\).*sudo -u/),
    };
    await expect(BrokerClient.connect({ socketPath, connectOnce: true })).rejects.toMatchObject(refused);
    await expect(BrokerClient.connect({ socketPath, connectTimeoutMs: 200 })).rejects.toMatchObject(refused);
    const reasons: unknown[] = [];
    const executor = createExecutor({ socketPath, tasks: {}, onEvent: (_event, { reason }) => reasons.push(reason) });
    void executor.start();
    await expect.poll(() => reasons).toContainEqual(refused.message);
    await executor.stop();
    expect(heard()).toBe('');
  });

  it('is skipped when the path is automatic, which then falls back to the home directory', async () => {
    await listenAsStranger(join(home, 'tay-0', 'tay.sock'));
    for (const [name, value] of Object.entries({ TMPDIR: home, TAY_SOCKET_PATH: '', XDG_RUNTIME_DIR: '' })) {
      vi.stubEnv(name, value);
    }
    const message = expect.stringContaining('/.tay/tay.sock');
    await expect(BrokerClient.connect({ connectOnce: true })).rejects.toMatchObject({ code: 'not_running', message });
  });

  it.each([
    ['a folder of another user', 0o755, STRANGER, /belongs to user 65534/],
    ['a folder that others can write', 0o777, 0, /can be written by other users \(mode 0777\): chmod go-w/],
  ])('could replace our socket in %s', async (_name, mode, owner, message) => {
    const socketPath = join(home, 'run', 'tay.sock');
    await listenOurselves(socketPath);
    chmodSync(join(home, 'run'), mode);
    chownSync(join(home, 'run'), owner, owner);
    await expect(BrokerClient.connect({ socketPath, connectOnce: true })).rejects.toMatchObject({
      code: 'socket_forbidden',
      message: expect.stringMatching(message),
    });
  });
});

describe.runIf(isRoot)('a socket for a group', () => {
  it.each([
    [0o660, 'connect_timeout'],
    [0o666, 'socket_forbidden'],
  ])('of a user to whom root gave the folder, with mode %o', async (mode, code) => {
    const folder = mkdtempSync('/run/rh-owner-');
    try {
      chmodSync(folder, 0o755);
      chownSync(folder, STRANGER, STRANGER);
      const socketPath = join(folder, 'tay.sock');
      await listenAsStranger(socketPath, mode);
      // The stranger listens, but never answers hello.
      await expect(BrokerClient.connect({ socketPath, connectTimeoutMs: 300 })).rejects.toMatchObject({ code });
    } finally {
      rmSync(folder, { recursive: true });
    }
  });
});

describe('connectOnce', () => {
  it('ends at once when no broker listens', async () => {
    const socketPath = join(home, 'tay.sock');
    const refused = { code: 'not_running', message: expect.stringContaining(socketPath) };
    await expect(
      BrokerClient.connect({ socketPath, connectOnce: true, connectTimeoutMs: 86_400_000 }),
    ).rejects.toMatchObject(refused);
  });

  it('reports a broker that closes with the hello unread as unavailable', async () => {
    const socketPath = join(home, 'tay.sock');
    ours = createServer({ pauseOnConnect: true }, (peer) => setTimeout(() => peer.destroy(), 50));
    await once(ours.listen(socketPath), 'listening');
    const refused = { name: 'BrokerError', code: 'unavailable' };
    await expect(BrokerClient.connect({ socketPath, connectOnce: true, reconnect: false })).rejects.toMatchObject(
      refused,
    );
  });

  it('follows no link to another socket', async () => {
    await listenOurselves(join(home, 'other.sock'));
    const socketPath = join(home, 'tay.sock');
    symlinkSync(join(home, 'other.sock'), socketPath);
    const refused = { code: 'socket_forbidden', message: expect.stringContaining('is not a socket') };
    await expect(BrokerClient.connect({ socketPath, connectOnce: true })).rejects.toMatchObject(refused);
  });
});
