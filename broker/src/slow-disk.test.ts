/** The broker's limits beside processes that wait for a disk. */
import { spawn } from 'node:child_process';
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { RawPeer } from '@reelhost/conformance';
import { BrokerHome, requires, Scope, slowFlushes, until } from '@reelhost/fixtures/harness';
import { awakeClock } from '@reelhost/protocol/internal';
import { afterEach, describe, expect, test, vi } from 'vitest';
import { SilenceWatch } from './silence-watch.js';

const scope = new Scope();
afterEach(() => scope.close());

describe.runIf(requires('linux', 'program:cc'))('an executor that leaves a ping unanswered', () => {
  const inState = (pid: number, state: string) =>
    until(() => readFileSync(`/proc/${pid}/stat`, 'utf8').includes(`) ${state} `));

  async function startProcess(script: string, state: string) {
    const folder = await scope.tempDir('disk');
    const disk = await slowFlushes(scope, folder);
    disk.delay(600_000);
    const child = spawn(process.execPath, ['-e', `fs.writeSync(1, 'up'); ${script}`], {
      cwd: folder,
      env: { LD_PRELOAD: disk.library },
    });
    scope.defer('process', () => new Promise((resolve) => child.once('close', resolve).kill('SIGKILL')));
    await new Promise((resolve) => child.stdout.once('data', resolve));
    await inState(child.pid, state);
    return { pid: child.pid, disk };
  }

  /** Sends the ping. The result looks once a second, and returns the first verdict with its second. */
  function watch(pid: number, unfinishedSince = Number.MAX_VALUE) {
    let now = 0;
    let verdict: unknown;
    vi.spyOn(awakeClock, 'now').mockImplementation(() => now);
    const peer = { pid, extension: true, mode: 'worker', silentSince: null, inFlight: 0 };
    const socket = { reader: {}, queue() {}, flush() {}, end() {} };
    const silence = new SilenceWatch({
      engine: { view: { peers: new Map([[1, peer]]) } },
      settings: { pingIntervalMs: 10_000, pongTimeoutMs: 20_000, frameTimeoutMs: 30_000 },
      open: new Map([[1, { ...socket, id: 1, lastSeenAt: -10_000, pingedAt: -20_000, unfinishedSince }]]),
      held: new Set(),
      log: { info() {} },
      take: ({ kind }) => {
        verdict ??= [kind, now / 1_000];
      },
    });
    silence.check();
    return (seconds: number) => {
      for (let left = seconds; left > 0; left -= 1) {
        now += 1_000;
        silence.check();
      }
      return verdict;
    };
  }

  const FLUSH = 'fs.fsyncSync(fs.openSync("."));';
  const STOP = 'process.kill(process.pid, "SIGSTOP");';

  test.each([
    ['is stopped', 20, STOP, 'T'],
    ['spins while another thread flushes', 20, 'fs.fsync(fs.openSync("."), () => {}); for (;;);', 'R'],
    ['never returns from a flush', 620, FLUSH, 'D'],
  ])('and %s counts as silent after %i s', async (_what, seconds, script, state) => {
    const { pid } = await startProcess(script, state);
    // A process that runs can be in state D for a moment, at a page fault.
    await expect.poll(() => watch(pid)(700), { timeout: 10_000 }).toEqual(['silent', seconds]);
  });

  test('keeps its unfinished frame during a flush, and has its whole time afterwards', async () => {
    const { pid, disk } = await startProcess(FLUSH + STOP, 'D');
    const pass = watch(pid, 0);
    expect(pass(100)).toBeUndefined();
    disk.delay(0);
    await inState(pid, 'T');
    expect(pass(100)).toEqual(['silent', 120]);
  });
});

test('the error for a silent command executor does not mention [[executor]], which it does not have', async () => {
  const home = scope.use(new BrokerHome());
  await home.start(['--limit', 'ping_interval_ms=200', '--limit', 'pong_timeout_ms=400']);
  const client = scope.use(await RawPeer.client(home.socket));
  await client.request('enqueue', { task: 't', args: {}, watch: true });
  scope.use(await RawPeer.worker(home.socket, ['t'], { software: 'reelhost-executor-command/0.13.0' }));
  const { message } = (await client.take('job_settled')).error;
  expect(message).toContain('was silent for');
  expect(message).not.toContain('[[executor]]');
});

test("a broker that cannot listen leaves the previous broker's address file unchanged", async () => {
  const home = scope.use(new BrokerHome());
  await (await home.start()).stop();
  const taken = join(home.directory, 'taken');
  writeFileSync(taken, '');
  expect((await home.spawn(['--socket', taken]).exited).code).not.toBe(0);
  const notes = readdirSync(home.stateDir).filter((name) => name.startsWith('broker.address'));
  expect(notes.map((name) => JSON.parse(readFileSync(join(home.stateDir, name), 'utf8')).socket)).toEqual([
    home.socket,
  ]);
});
