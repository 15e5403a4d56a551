/** What depends on the server's version, and on a host that may not work. scenarios.test.ts runs against 0.6.12. */
import fc from 'fast-check';
import { afterEach, describe, expect, test } from 'vitest';
import { iteration, World } from './world.test-kit.js';

const OLD = '0.6.12';
const CURRENT = '0.6.17';
const LARGE = { iterations: [iteration({ stdout: '42'.padEnd(20_000), stderr: 'x'.repeat(5_000) })] };

let world: World;
afterEach(() => expect(world.server.misuse).toEqual([]));

function start(version: string, settings = {}) {
  world = new World(settings);
  world.server.version = version;
}

function reach(job, status, sec?: number) {
  world.until(() => job.status === status, sec);
  return job;
}

function pause(code = 'owner', holdsRunning = false, since: number | null = null) {
  world.input({ kind: 'pauseChanged', paused: true, holdsRunning, details: { code, since } });
}

const resume = () => world.input({ kind: 'pauseChanged', paused: false });
const logged = (event) => world.effects.filter((effect) => effect.event === event);

describe('a result whose `running` message never arrived', () => {
  test.each([
    [OLD, 'failed'],
    ['0.6.13', 'unknown'],
    [CURRENT, 'unknown'],
  ])('reaches %s whole, however large, once the job is %s', (version, lost) => {
    start(version);
    world.result = LARGE;
    world.fail('running', 'drop');
    const job = reach(world.submit({ config: { timeout: 50 } }), 'processed', 110);
    expect(job).toMatchObject({ history: ['claimed', lost, 'processed'], metrics: [42] });
    expect([job.results[0].stderr.length, world.count('failed')]).toEqual([5_000, 0]);
  });

  test.each([
    [200, 300],
    [900, 3_600],
  ])('outlasts a heartbeat timeout of %d s, if the timeout of %d s allows', (heartbeatSec, timeout) => {
    start(CURRENT);
    world.result = LARGE;
    world.server.heartbeatTimeoutMs = heartbeatSec * 1_000;
    world.fail('running', 'drop');
    const job = world.submit({ config: { timeout } });
    world.pass(heartbeatSec + 30);
    expect(job).toMatchObject({ history: ['claimed', 'unknown', 'processed'], metrics: [42] });
  });

  test('is delivered after a restart, which forgets what was acknowledged', () => {
    start(CURRENT);
    world.result = LARGE;
    world.fail('running', 'drop');
    const job = world.submit();
    world.pass(10);
    world.restart();
    expect(reach(job, 'processed', 120).metrics).toEqual([42]);
  });

  test('still fails with the reason if it is too large', () => {
    start(CURRENT);
    world.result = LARGE;
    world.server.maxMessageBytes = 18_000;
    world.fail('running', 'drop');
    expect(reach(world.submit(), 'failed', 360)).toMatchObject({
      history: ['claimed', 'unknown', 'failed'],
      error: expect.stringContaining('too large'),
    });
  });
});

describe("at a server where a job's state `failed` is final", () => {
  test('a result that is too large is given up before the job is unknown, and no resend is promised', () => {
    start(CURRENT);
    world.result = LARGE;
    world.server.maxMessageBytes = 18_000;
    const job = reach(world.submit({ config: { timeout: 5 } }), 'failed', 80);
    expect(job.history).toEqual(['claimed', 'running', 'failed']);
    expect(job.error).toMatch(/raise its request_body_max_bytes, and submit the job again$/);
    world.pass(1);
    expect([world.journal.size, logged('result.abandoned').length, logged('job.delivered').length]).toEqual([0, 1, 0]);
  });

  test('a result that never reaches the server is given up, and the error blames the slow connection', () => {
    start(CURRENT);
    world.result = LARGE;
    const receive = world.server.receive.bind(world.server);
    world.server.receive = (peer, text) => (text.length > 18_000 ? undefined : receive(peer, text));
    const job = reach(world.submit({ config: { timeout: 900 } }), 'failed', 900);
    expect(job.error).toMatch(/has \d+ bytes, and the line to the server is probably too slow/);
  });

  test('a large result outlasts half a minute in which the server drops it', () => {
    start(CURRENT);
    world.result = LARGE;
    world.fail('completed', 'drop', 5);
    expect(reach(world.submit(), 'processed', 60).metrics).toEqual([42]);
  });

  test('a server of unknown version is promised no resend, but the result is kept in case it is old', () => {
    start(OLD);
    world.versionReply = { ok: false, problem: 'HTTP 404' };
    world.result = LARGE;
    world.server.maxMessageBytes = 18_000;
    const job = world.submit();
    world.until(() => job.error !== undefined, 90);
    expect(job.error).not.toContain('again later');
    world.server.maxMessageBytes = 60_000;
    expect(reach(job, 'processed', 600).metrics).toEqual([42]);
  });

  test('a result that 0.6.12 could still have taken is given up after an upgrade', () => {
    start(OLD);
    world.result = LARGE;
    world.server.maxMessageBytes = 18_000;
    expect(reach(world.submit(), 'failed').error).toContain('sends it again later');
    world.pass(10);
    world.server.version = CURRENT;
    world.server.restart(true);
    world.until(() => world.journal.size === 0, 400);
  });

  test('no sequence of crashes, cuts and delays loses a large result', () => {
    const fault = fc.constantFrom('kill', 'cut', 'drop', 'drop-ack', 'mute', 'mute-ack');
    const event = fc.constantFrom('running', 'heartbeat', 'completed');
    fc.assert(
      fc.property(fc.array(fc.tuple(fc.nat(12), fault, event), { maxLength: 6 }), fc.nat(2_000), (faults, delayMs) => {
        start(CURRENT);
        world.result = LARGE;
        world.replyDelayMs = delayMs;
        const job = reach(world.submit(), 'claimed');
        for (const [ticks, kind, at] of faults) {
          world.pass(ticks / 4);
          if (kind === 'kill') world.restart();
          else if (kind === 'cut') world.server.restart(false);
          else world.fail(at, kind);
        }
        world.until(() => ['processed', 'failed', 'canceled'].includes(job.status), 400);
        expect(world.server.misuse).toEqual([]);
        expect(['0 failed', '0 canceled', '1 processed']).toContain(`${world.runs} ${job.status}`);
      }),
      { seed: 1, numRuns: 40 },
    );
  });
});

describe('a job that cannot start', () => {
  const waiting = (version, settings = {}) => {
    start(version, { claimsWhileBusy: true, ...settings });
    world.isHostBusy = true;
    return reach(world.submit({ config: { timeout: 5 } }), 'claimed');
  };

  test.each([
    ['its image was not pulled', () => Object.assign(world, { isPullStuck: true })],
    ['the host was busy', () => undefined],
    ['the host was paused', () => pause()],
  ])('fails 45 s after its timeout, before the server cancels it: %s', (why, cause) => {
    const job = waiting('0.6.13');
    cause();
    world.pass(49);
    expect(job.status).toBe('claimed');
    expect(reach(job, 'failed', 3).error).toBe(
      `the benchmark did not start within 50 s (the job's timeout plus 45 s): ${why}`,
    );
    expect(job.errorCode).toBe('job_timeout');
  });

  test('fails at --max-wait-sec if that is sooner', () => {
    const job = reach(waiting(CURRENT, { maxWaitMs: 20_000 }), 'failed', 22);
    expect(job).toMatchObject({ error: expect.stringContaining('20 s (--max-wait-sec)'), errorCode: undefined });
  });

  test('keeps its start deadline through a restart, and does not run after it has failed', () => {
    const job = waiting(CURRENT);
    world.pass(5);
    world.restart();
    reach(job, 'failed', 55);
    world.isHostBusy = false;
    world.pass(5);
    expect(world.runs).toBe(0);
  });

  test('gets its whole timeout when it starts late', () => {
    const job = waiting(CURRENT);
    world.runSec = 40;
    world.pass(45);
    world.isHostBusy = false;
    reach(job, 'processed', 45);
  });

  test.each([undefined, null])('waits on with 0.6.12, also if the version is unknown (%s)', (reply) => {
    start(OLD, { claimsWhileBusy: true });
    world.versionReply = reply;
    world.isHostBusy = true;
    const job = world.submit({ config: { timeout: 5 } });
    world.pass(600);
    world.isHostBusy = false;
    reach(job, 'processed');
  });
});

describe('a running benchmark', () => {
  const running = () => {
    start(CURRENT);
    world.runSec = 20;
    return reach(world.submit(), 'running');
  };

  test.each([
    ['in_use', 'came into use'],
    ['on_battery', 'went on battery'],
    ['outside_hours', 'working hours ended'],
    ['presence_unknown', 'whether its host is in use'],
    ['owner', 'owner paused it'],
  ])('fails without timings when %s holds running work', (code, reason) => {
    const job = running();
    pause(code, true);
    expect(reach(job, 'failed', 1)).toMatchObject({ results: [], error: expect.stringContaining(reason) });
  });

  test('finishes if the rules let running work finish', () => {
    const job = running();
    pause('in_use');
    reach(job, 'processed');
  });

  test('reports no timings even if it ends before the cancel reaches it', () => {
    const job = running();
    world.isCancelLate = true;
    world.pass(18);
    pause('in_use', true);
    expect(reach(job, 'failed', 4).results).toEqual([]);
  });

  test('that ended while the bridge was down counts, although the host is in use at the restart', () => {
    const job = running();
    world.pass(1);
    for (const task of world.tasks.values()) task.outcome ??= { ok: true, resultText: JSON.stringify(world.result) };
    world.restart();
    world.input({ kind: 'brokerLost' });
    pause('in_use', true);
    expect(reach(job, 'processed').metrics).toEqual([42]);
  });
});

describe('a paused host', () => {
  test.each(['0.6.14', CURRENT])('tells %s why and since when, and takes a job soon after the resume', (version) => {
    start(version, { claimsWhileBusy: true });
    world.pass(60);
    pause('owner', false, 30_000);
    world.pass(1);
    const job = world.submit();
    world.pass(600);
    expect(world.server.lastPoll).toEqual({
      event: 'paused',
      reasons: [{ kind: 'maintenance', marker: true, lock: false }],
      since: '2026-01-01T00:00:30Z',
      poll_timeout: 2,
    });
    expect([job.status, world.server.connectedAt.length]).toEqual(['pending', 2]);
    expect(world.status).toMatchObject({ state: 'paused', healthy: true, freeSlots: 0 });
    resume();
    reach(job, 'claimed', 4);
  });

  test('keeps the start of a pause when its rule changes, and forgets it at the resume', () => {
    start(CURRENT);
    const report = (code, sec) => {
      pause(code);
      world.pass(sec);
      return world.server.lastPoll;
    };
    expect(report('in_use', 60)).toMatchObject({ reasons: [{ kind: 'other' }], since: '2026-01-01T00:00:00Z' });
    expect(report('on_battery', 60).since).toBe('2026-01-01T00:00:00Z');
    resume();
    expect(report('in_use', 60).since).toBe('2026-01-01T00:02:00Z');
  });

  test('first delivers the result of a benchmark that it let finish', () => {
    start(CURRENT);
    world.runSec = 20;
    const job = reach(world.submit(), 'running');
    pause();
    world.server.restart(true);
    reach(job, 'processed');
    expect(world.count('paused')).toBe(0);
    world.until(() => world.count('paused') === 1);
  });

  test.each([OLD, '0.6.13'])('says nothing to %s', (version) => {
    start(version);
    pause();
    world.pass(600);
    expect([world.server.received, world.server.connectedAt.length]).toEqual([[], 1]);
  });

  test('follows a downgrade and an upgrade', () => {
    start(CURRENT);
    pause();
    const pausesAfter = (version) => {
      world.server.version = version;
      world.server.restart(true);
      world.server.received.length = 0;
      world.pass(60);
      return world.count('paused') > 0;
    };
    expect([CURRENT, OLD, CURRENT].map(pausesAfter)).toEqual([true, false, true]);
  });

  test('ignores a reply to the version request of an earlier connection', () => {
    start(OLD);
    world.versionReply = null;
    pause();
    world.pass(5);
    world.server.restart(true);
    world.pass(10);
    const reply = { ok: true, data: Buffer.from('{"version":"0.6.17"}') };
    world.input({ kind: 'httpAnswered', generation: 1, reply, wallMs: 0 });
    world.pass(10);
    expect(world.server.connectedAt).toHaveLength(2);
  });
});

test.each([
  ['no answer', null, 0],
  ['an error', { ok: false, problem: 'HTTP 502' }, 1],
  ["a proxy's page", { ok: true, data: Buffer.from('<html>') }, 1],
])(
  'with %s for the version, jobs run at once and the request is repeated ever less often',
  (_name, reply, warnings) => {
    start(CURRENT);
    world.versionReply = reply;
    reach(world.submit(), 'processed', 7);
    world.pass(300);
    expect(world.effects.filter(({ kind }) => kind === 'httpGet')).toHaveLength(4);
    expect(logged('server.version_unknown').filter(({ level }) => level === 'warn')).toHaveLength(warnings);
    pause();
    world.pass(10);
    expect(world.count('paused')).toBe(0);
    world.versionReply = undefined;
    world.until(() => world.count('paused') === 1, 40);
  },
);
