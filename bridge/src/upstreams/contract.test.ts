/** What the shared code expects of every upstream. A new protocol needs a row in SERVERS. */
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { BENCHMARK_TASK } from '@reelhost/daemon/tasks/benchmark';
import { afterAll, describe, expect, test } from 'vitest';
import { ConfigError } from '../config-error.js';
import { readOptions } from '../options.js';
import { UPSTREAMS } from './index.js';
import { media } from './reelbolt/core/rig.test-kit.js';

const SECRET = 'bencher_runner_FIXTUREsecret';
const dir = mkdtempSync(join(tmpdir(), 'rh-contract-'));
afterAll(() => rmSync(dir, { recursive: true }));
writeFileSync(join(dir, 'private'), SECRET, { mode: 0o600 });
const golden = (path) => ({
  kind: 'textReceived',
  data: readFileSync(new URL(`../../protocols/${path}.json`, import.meta.url)),
});

const SERVERS = {
  reelbolt: {
    flags: (tls, file) => [
      '--gateway',
      `ws${tls}://server.invalid`,
      '--worker-name',
      'w',
      '--pool-credential-file',
      file,
    ],
    runtime: media(),
    greeting: golden('reelbolt/corpus/welcome.pool'),
    job: golden('reelbolt/corpus/assign.compile-stream-copy'),
  },
  bencher: {
    flags: (tls, file) => ['--host', `http${tls}://server.invalid`, '--runner', 'w', '--key-file', file],
    runtime: { tasks: { [BENCHMARK_TASK]: {} } },
    greeting: { kind: 'pongReceived' },
    job: golden('bencher/corpus/server/job'),
  },
};

describe.each(UPSTREAMS)('$protocol', ({ protocol, files }) => {
  const server = SERVERS[protocol];
  const options = (tls = 's', file = 'private') =>
    readOptions([
      `--protocol=${protocol}`,
      '--state-dir',
      dir,
      '--socket',
      join(dir, 's'),
      ...server.flags(tls, join(dir, file)),
    ]);

  function started({ saved = [], paused = false } = {}) {
    let now = 0;
    const upstream = options().create({ rows: saved, paused, now, version: '9.0.0' });
    const rows = new Map();
    const effects = [];
    const all = (kind) => effects.filter((effect) => effect.kind === kind);
    const feed = (input) => {
      const step = upstream.step(input, now, 0.5);
      for (const { id, text } of step.rows) rows.set(id, text);
      effects.push(...step.effects);
      for (const effect of step.effects) {
        if (effect.kind === 'probeBroker') feed({ ...effect, kind: 'brokerProbed', alive: true });
        if (effect.kind === 'probeHost') feed({ kind: 'hostProbed', isBusy: false });
      }
    };
    const link = (event) => feed({ ...event, generation: all('dial').at(-1).generation });
    const pass = (sec, each = () => undefined) => {
      for (const end = now + sec * 1_000; now < end; each()) {
        now += 250;
        feed({ kind: 'timePassed' });
      }
    };
    const connect = () => {
      link({ kind: 'linkUpgraded', skewMs: 0 });
      link(server.greeting);
      return rig;
    };
    feed({ kind: 'brokerConnected' });
    feed({ kind: 'runtimesChanged', runtimes: [server.runtime] });
    const rig = { rows, all, feed, link, pass, connect, status: () => upstream.status(now) };
    return rig;
  }

  test('is not named by shared code, and shares no file with another protocol', () => {
    const root = new URL('..', import.meta.url);
    const shared = readdirSync(root, { recursive: true }).filter((path) => /^(?!upstreams)[^.]*\.ts$/.test(path));
    expect(shared).toContain('compose.ts');
    expect(shared.filter((path) => readFileSync(new URL(path, root), 'utf8').toLowerCase().includes(protocol))).toEqual(
      [],
    );
    expect(
      UPSTREAMS.filter((other) => other.files.stem === files.stem || other.files.status === files.status),
    ).toHaveLength(1);
  });

  test('refuses an unencrypted remote server and a missing credential', () => {
    expect(options().dial.url.protocol).toBe('wss:');
    expect(() => options('')).toThrow(ConfigError);
    expect(() => options('s', 'missing')).toThrow(ConfigError);
  });

  test('journals a job, knows it after a restart, and shows no secret', () => {
    const rig = started().connect();
    expect(rig.status()).toMatchObject({ state: 'connected', healthy: true, freeSlots: 1 });
    rig.link(server.job);
    expect(rig.status()).toMatchObject({ freeSlots: 0, jobs: [{ ending: false }] });
    const saved = [...rig.rows.values()];
    expect(started({ saved }).status().jobs).toMatchObject([{ jobId: rig.status().jobs[0].jobId }]);
    expect(JSON.stringify([rig.all('log'), rig.status()])).not.toContain('FIXTURE');
    expect(saved.join()).not.toContain(SECRET);
  });

  test('asks for no work while paused or without a broker', () => {
    expect(started({ paused: true }).connect().status()).toMatchObject({
      state: 'paused',
      healthy: true,
      freeSlots: 0,
    });
    const rig = started();
    rig.feed({ kind: 'brokerWedged', isFull: false });
    expect(rig.connect().status()).toMatchObject({ state: 'broker_unavailable', healthy: false, freeSlots: 0 });
  });

  test('asks for no work on a full disk, and logs that once', () => {
    const rig = started().connect();
    for (const lowSpace of [9, 8]) rig.feed({ kind: 'spaceChanged', lowSpace });
    expect(rig.status().freeSlots).toBe(0);
    expect(rig.all('log').filter(({ event }) => event === 'space.low')).toHaveLength(1);
  });

  test('backs off from an unreachable server and never gives up', () => {
    const rig = started();
    rig.pass(600, () => rig.link({ kind: 'linkFailed', message: 'no route', rateLimitedSec: null }));
    expect(rig.all('dial').length).toSatisfy((dials) => dials > 10 && dials < 40);
    expect(rig.status()).toMatchObject({
      state: 'reconnecting',
      healthy: false,
      reason: expect.stringContaining('no route'),
    });
  });

  test('obeys Retry-After', () => {
    const rig = started();
    rig.link({ kind: 'linkFailed', message: '429', rateLimitedSec: 120 });
    expect(rig.status().dialAt).toBeGreaterThanOrEqual(120_000);
  });

  test('replaces a silent connection and ignores its late events', () => {
    const rig = started().connect();
    rig.pass(100);
    expect(rig.all('dial').length).toBeGreaterThan(1);
    const before = rig.status();
    for (const event of [server.job, { kind: 'linkClosed', code: 1006, reason: '' }])
      rig.feed({ ...event, generation: 1 });
    expect(rig.status()).toEqual(before);
  });

  test.each(['', 'null', '{', '\xff', '{"event":"job","type":"assign"}'])('takes no job from %j', (text) => {
    const rig = started().connect();
    rig.link({ kind: 'textReceived', data: Buffer.from(text, 'latin1') });
    expect([rig.rows.size, rig.all('exit')]).toEqual([0, []]);
  });

  test.each([
    [1, 0],
    [2, 75],
  ])('closes after %d signals and exits with %d', (signals, code) => {
    const rig = started().connect();
    for (let sent = 0; sent < signals; sent += 1) rig.feed({ kind: 'stopRequested', reason: 'shutdown' });
    rig.pass(30);
    expect([...rig.all('closeLink'), ...rig.all('exit')]).toMatchObject([{ code: 1000 }, { code }]);
    expect(rig.status().state).toBe('stopped');
  });
});
