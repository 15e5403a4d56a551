/** How long commands and `up` wait for a broker that is late. The socket is real, and the clock is not. */
import { mkdirSync, readdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as wait } from 'node:timers/promises';
import { ScriptedBroker } from '@reelhost/conformance';
import { HOST_FILES } from '@reelhost/daemon/host/host-files';
import { Scope } from '@reelhost/fixtures/harness';
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { watchSilence } from '../../up/components/silence-watch.js';
import { waitForJobs } from '../../wait/wait.js';
import { feedOf } from '../../watch/jobs/feed.js';
import { openHost } from '../host/local-host.js';
import { reloadIfChanged } from '../host/requests.js';
import { enqueueJob } from '../jobs/unconfirmed-job.js';
import { readUpStatus, writeUpStatus } from '../state-dir/status-file.js';
import { awaitHost } from './await-host.js';
import { withBroker } from './broker-access.js';
import { awaitsBroker, WaitLimit } from './next-broker.js';

const scope = new Scope();
let broker: ScriptedBroker;
let host: { stateDir: string; socket: string };

beforeEach(async () => {
  const stateDir = await scope.tempDir('late');
  broker = scope.use(await ScriptedBroker.listen(join(stateDir, 's')));
  host = { stateDir, socket: broker.path };
  vi.spyOn(process.stderr, 'write').mockReturnValue(true);
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout', 'setInterval', 'clearInterval', 'performance', 'Date'] });
});
afterEach(() => {
  vi.useRealTimers();
  return scope.close();
});

async function failure(work: Promise<unknown>) {
  let error: unknown;
  work.catch((cause) => {
    error = cause;
  });
  let seconds = 0;
  for (; error === undefined && seconds < 700; seconds += 1) await vi.advanceTimersByTimeAsync(1_000);
  return { seconds, error };
}

const ask = (client) => client.inspect('stats').finally(() => scope.use(client));
const openToSubmit = () => openHost({ ...host, attached: true, needsFfmpeg: false }, () => undefined);
const upWith = (parts) => writeUpStatus(host.stateDir, { config: 'c.toml', startedAt: 0, stopping: false, parts });
const timed = (ms: number) => ({ ...host, wait: true, waitLimit: new WaitLimit(ms) });

it.each([
  ['submit', 600, 600, () => openToSubmit().then(ask)],
  ['follow', 600, 600, () => awaitHost(host, 'follow').then(ask)],
  ['wait', 600, 600, () => withBroker({ ...host, wait: true }, ask)],
  ['rerun', 600, 600, () => withBroker({ ...host, submits: true }, ask)],
  ['jobs', 60, 60, () => withBroker(host, ask)],
  ['doctor', 4, 10, () => withBroker({ ...host, isBrief: true }, ask)],
  ['wait --timeout 5s', 5, 10, () => withBroker(timed(5_000), ask)],
  ['follow --timeout 5s', 10, 30, () => awaitHost(timed(5_000), 'follow').then(ask)],
  ['wait --timeout 40s', 40, 40, () => withBroker(timed(40_000), ask)],
  ['wait --timeout 1ms', 4, 10, () => withBroker(timed(1), ask)],
])('%s allows %i s for the handshake and %i s for a reply', async (_command, handshakeSec, replySec, run) => {
  const ungreeted = run();
  await (await broker.peer(0)).take('hello');
  expect(await failure(ungreeted)).toMatchObject({ seconds: handshakeSec, error: { code: 4 } });
  const unanswered = run();
  const peer = await broker.peer(1);
  await peer.greet({ extension: true });
  await peer.take('inspect');
  expect((await failure(unanswered)).seconds).toBe(replySec);
});

it.each([
  ['restarts its broker', 600, true],
  ['is gone', 30, false],
])('if the host %s, a job that was sent is given up after %i s, with its id', async (_what, seconds, isUp) => {
  if (isUp) upWith([]);
  const opening = openToSubmit();
  const peer = await broker.peer(0);
  await peer.greet({ extension: true });
  const client = scope.use(await opening);
  const sent = enqueueJob(client, { task: 't', args: {} });
  const { options } = await peer.take('enqueue');
  await broker.close();
  while (client.isConnected) await new Promise(setImmediate);
  const message = expect.stringMatching(`may exist.*reelhost jobs ${options.id}`);
  expect(await failure(sent)).toMatchObject({ seconds, error: { message } });
});

it.each([{ preset: 'web-1080p' }, { task: 't' }])('a stopping watch with %o allows a reply 30 s', async (flags) => {
  const stopping = new AbortController();
  const opening = feedOf({ ...host, ...flags, folder: 'in', out: 'out', attached: true, needsFfmpeg: false }).open(
    stopping.signal,
  );
  const unanswered = opening.then(ask);
  const peer = await broker.peer(0);
  await peer.greet({ extension: true });
  await peer.take('inspect');
  stopping.abort();
  expect((await failure(unanswered)).seconds).toBe(30);
});

it('Ctrl-C ends a wait after 10 s if the broker does not complete the handshake', async () => {
  const exit = vi.spyOn(process, 'exit').mockImplementation((code) => {
    throw new Error(`exit ${code}`);
  });
  const once = vi.spyOn(process, 'once').mockReturnThis();
  for (const spy of [exit, once]) scope.defer('spy', () => spy.mockRestore());
  const waiting = waitForJobs(['abcd'], host);
  const peer = await broker.peer(0);
  await peer.greet({ extension: true });
  const data = [{ id: 'abcd', task: 't', queue: 'default', state: 'executing' }];
  peer.reply(await peer.take('inspect'), 'inspected', { data });
  await (await broker.peer(1)).take('hello');
  await vi.advanceTimersByTimeAsync(60_000);
  expect(exit).not.toHaveBeenCalled();
  new Map(once.mock.calls).get('SIGINT')();
  expect(await failure(waiting)).toMatchObject({ seconds: 10, error: { message: 'exit 130' } });
});

it('a submit allows a host ten minutes to apply an edited configuration', async () => {
  const ignore = (): void => undefined;
  process.on('SIGUSR2', ignore);
  scope.defer('signal', () => void process.off('SIGUSR2', ignore));
  mkdirSync(join(host.stateDir, HOST_FILES.upRequests));
  const file = join(host.stateDir, 'c.toml');
  writeFileSync(file, '# edited');
  upWith([]);
  const failed = vi.fn();
  const places = { ...host, socket: join(host.stateDir, 'none') };
  const reloaded = reloadIfChanged(places, { ...readUpStatus(host.stateDir), source: { file } }).catch(failed);
  while (readdirSync(join(host.stateDir, HOST_FILES.upRequests)).length === 0) await wait(10);
  vi.advanceTimersByTime(599_000);
  // It polls by the real clock.
  await wait(300);
  expect(failed).not.toHaveBeenCalled();
  vi.advanceTimersByTime(1_000);
  await reloaded;
  expect(failed).toHaveBeenCalledWith(expect.objectContaining({ code: 4 }));
});

it('a submit waits ten minutes only for a broker that up still starts', () => {
  expect(awaitsBroker(host.stateDir, 0)).toBe(false);
  upWith([{ name: 'broker', phase: 'waiting' }]);
  expect([599_000, 600_000].map((ms) => awaitsBroker(host.stateDir, ms))).toEqual([true, false]);
  for (const parts of [[], [{ name: 'broker', phase: 'failed' }]]) {
    upWith(parts);
    expect(awaitsBroker(host.stateDir, 0)).toBe(false);
  }
});

it.each([30_000, 100_000])(
  'up waits the whole %i ms for its broker, and replaces one that stays silent',
  async (ms) => {
    const parts = [{ name: 'broker', kind: 'broker', state: { phase: 'running', since: 0 } }];
    const restartSilent = vi.fn();
    scope.defer('watch', watchSilence(host.socket, ms, { parts, restartSilent }));
    await vi.advanceTimersByTimeAsync(ms / 5);
    const peer = await broker.peer(0);
    await vi.advanceTimersByTimeAsync(ms - 1);
    await peer.greet({ extension: true });
    await peer.take('inspect');
    expect(restartSilent).not.toHaveBeenCalled();
    await vi.advanceTimersByTimeAsync(3 * ms);
    expect(restartSilent).toHaveBeenCalledWith('broker', expect.any(Number));
  },
);
