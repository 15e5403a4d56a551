import { once } from 'node:events';
import { existsSync, mkdirSync, mkdtempSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { connect, createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { reclaimSocket } from '@reelhost/daemon/fs/borrowed-socket';
import { until } from '@reelhost/fixtures/harness';
import { expect, onTestFinished, test, vi } from 'vitest';
import { LoginSockets } from './login-sockets.js';
import { PRIVATE_MODE, SocketServer } from './server.js';

function desktop() {
  const dir = mkdtempSync(join(tmpdir(), 'rh-login-'));
  const runtime = join(dir, 'runtime');
  const [inLogin, afterLogout] = [join(runtime, 'tay', 'tay.sock'), join(dir, 'tay.sock')];
  const log = { info: vi.fn(), warn: vi.fn() };
  const serverAt = (path: string) => new SocketServer(path, PRIVATE_MODE, 8, (socket) => socket.end('ours'), vi.fn());
  const sockets = new LoginSockets(inLogin, join(dir, 'main.sock'), serverAt, log);
  onTestFinished(() => {
    sockets.close();
    rmSync(dir, { recursive: true });
  });
  const replaceRuntime = (make: () => void) => () => {
    rmSync(runtime, { recursive: true, force: true });
    make();
  };
  // Not even root can make a folder where a file is.
  const logOut = replaceRuntime(() => writeFileSync(runtime, ''));
  return { sockets, inLogin, afterLogout, log, logOut, logIn: replaceRuntime(() => mkdirSync(runtime)) };
}

async function answerAt(path: string): Promise<string> {
  await until(() => existsSync(path));
  return String((await once(connect(path), 'data'))[0]);
}

test('the broker stays reachable at the path that discovery finds, through two logouts', async () => {
  const { sockets, inLogin, afterLogout, logIn, logOut } = desktop();
  logIn();
  await sockets.listen();
  expect([await answerAt(inLogin), existsSync(afterLogout)]).toEqual(['ours', false]);
  for (const _ of [1, 2]) {
    logOut();
    sockets.run();
    expect(await answerAt(afterLogout)).toBe('ours');
    logIn();
    sockets.run();
    expect([await answerAt(inLogin), await answerAt(afterLogout)]).toEqual(['ours', 'ours']);
  }
  expect([inLogin, afterLogout].map((path) => statSync(path).mode & 0o777)).toEqual([0o600, 0o600]);
  sockets.close();
  expect([inLogin, afterLogout].filter(existsSync)).toEqual([]);
});

test('the broker starts although the owner logs out while it binds', async () => {
  const { sockets, afterLogout, logIn, logOut } = desktop();
  logIn();
  const listening = sockets.listen();
  logOut();
  await listening;
  expect(await answerAt(afterLogout)).toBe('ours');
});

test('the broker starts without a login, and leaves the socket of another broker alone', async () => {
  const { sockets, afterLogout, log, logOut } = desktop();
  const other = createServer((socket) => socket.on('error', vi.fn()).end('theirs')).listen(afterLogout);
  onTestFinished(() => void other.close());
  logOut();
  await sockets.listen();
  sockets.close();
  expect(await answerAt(afterLogout)).toBe('theirs');
  expect(log.warn.mock.calls).toMatchObject([[{ event: 'socket.not_bound', path: afterLogout }]]);
});

test('the broker leaves the path of a Tay server free while that server restarts', async () => {
  const { sockets, afterLogout, logOut } = desktop();
  const other = createServer((socket) => socket.destroy()).listen(afterLogout);
  logOut();
  await sockets.listen();
  reclaimSocket(afterLogout);
  expect(existsSync(afterLogout)).toBe(true);
  await once(other.close(), 'close');
  await sockets.listen();
  expect(existsSync(afterLogout)).toBe(false);
});

test('a broker that starts after the logout takes the borrowed path, and keeps it', async () => {
  const { sockets, afterLogout, logOut } = desktop();
  logOut();
  await sockets.listen();
  reclaimSocket(afterLogout);
  const other = createServer((socket) => socket.end('theirs')).listen(afterLogout);
  onTestFinished(() => void other.close());
  await sockets.listen();
  sockets.close();
  expect(await answerAt(afterLogout)).toBe('theirs');
});

test('the broker leaves the path of another broker free while that one is stopped', async () => {
  const { sockets, afterLogout, logOut } = desktop();
  writeFileSync(`${afterLogout}.lock`, '');
  logOut();
  await sockets.listen();
  expect(existsSync(afterLogout)).toBe(false);
});

test("an executor's socket is in the runtime directory too, at each login", async () => {
  const { sockets, inLogin, afterLogout, logIn } = desktop();
  logIn();
  await sockets.listen({ executors: { stt: { socket: join(afterLogout, '../stt') } } });
  expect(await answerAt(join(inLogin, '../stt'))).toBe('ours');
  logIn();
  sockets.run();
  expect(await answerAt(join(inLogin, '../stt'))).toBe('ours');
});
