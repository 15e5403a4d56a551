/** The channel under faults. fixtures/bencher/runner.long.test.ts has the scenarios that need processes. */
import fc from 'fast-check';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { iteration, World } from './world.test-kit.js';

let world: World;
beforeEach(() => {
  world = new World();
});
afterEach(() => expect(world.server.misuse).toEqual([]));

function reach(job, status, sec?: number) {
  world.until(() => job.status === status, sec);
  return job;
}
const running = (changes?: object) => reach(world.submit(changes), 'running');
const connections = () => world.server.connectedAt.length;
const signal = () => world.input({ kind: 'stopRequested', reason: 'shutdown' });

function expectDelivered(job, between: string[], sec?: number) {
  world.until(() => job.status === 'processed' && world.journal.size === 0, sec);
  expect(job).toMatchObject({ history: ['claimed', ...between, 'processed'], metrics: [42] });
  expect(world.runs).toBe(1);
}

test('pause --now stops a running benchmark and reports it as failed; a plain pause lets it run', () => {
  world.runSec = 60;
  const job = running();
  world.input({ kind: 'pauseChanged', paused: true });
  world.pass(5);
  expect(job.status).toBe('running');
  world.input({ kind: 'pauseChanged', paused: true, holdsRunning: true, isPausedNow: true });
  reach(job, 'failed', 1);
  expect(world.effects.filter(({ kind }) => kind === 'cancelTask')).toHaveLength(1);
});

test.each([
  ['pull_refused', 'image_pull_refused'],
  ['pull_failed', undefined],
  ['not_allowed', undefined],
])('a pull that ends with %s has the error code %s, also after a restart', (code, errorCode) => {
  world.isPullStuck = true;
  world.fail('failed', 'drop');
  const job = reach(world.submit(), 'claimed');
  world.until(() => world.tasks.size === 1);
  for (const pull of world.tasks.values()) pull.outcome = { ok: false, code, message: 'why' };
  world.until(() => world.count('failed') === 1);
  world.restart();
  expect(reach(job, 'failed')).toMatchObject({ error: 'why', errorCode });
});

describe('a result arrives once', () => {
  test("when a heartbeat's late ack follows a result that the server never read", () => {
    world.replyDelayMs = 1_500;
    world.fail('completed', 'drop');
    expectDelivered(world.submit(), ['running']);
  });

  test.each(['drop-ack', 'mute-ack'])('when the server stored it and the ack is lost (%s)', (fault) => {
    world.fail('completed', fault);
    expectDelivered(world.submit(), ['running'], 120);
    expect(world.count('completed')).toBe(2);
  });

  test('when the ack takes 8 s, and no job is taken meanwhile', () => {
    const job = running();
    const next = world.submit();
    world.replyDelayMs = 8_000;
    expectDelivered(job, ['running']);
    expect([world.count('completed'), next.status]).toEqual([1, 'pending']);
  });

  test('when the `running` message was lost, so that the server rejects the result for 90 s', () => {
    world.fail('running', 'drop');
    expectDelivered(world.submit(), ['failed'], 130);
  });

  test.each([false, true])('after an outage of ten minutes during the job (graceful: %s)', (isGraceful) => {
    world.runSec = 200;
    const job = running();
    world.isOffline = true;
    world.server.restart(isGraceful);
    world.pass(600);
    world.isOffline = false;
    expectDelivered(job, ['running', 'failed'], 10);
  });

  test('after a reconnect or a restart during the job', () => {
    world.runSec = 20;
    const job = running();
    world.server.restart(true);
    world.pass(5);
    world.restart();
    expectDelivered(job, ['running']);
  });

  test('from the journal alone, before the next poll', () => {
    world.fail('completed', 'mute');
    const job = running();
    world.pass(10);
    world.tasks.clear();
    world.restart();
    expectDelivered(job, ['running']);
    world.until(() => world.server.polling === 1);
    expect(world.server.received.slice(-3)).toEqual(['completed', 'completed', 'ready']);
  });

  test('when the bridge has missed the report that the job has started', () => {
    world.runSec = 0;
    expectDelivered(world.submit(), ['running']);
  });

  test("despite junk, unknown events and another job's ack", () => {
    world.fail('completed', 'mute');
    const job = running();
    world.pass(10);
    for (const text of ['{', '{"event":"new"}', '{"event":"no_job"}', '{"event":"ack","job":"other"}'])
      world.peer.send(text);
    expectDelivered(job, ['running', 'failed'], 120);
  });

  test('under any sequence of crashes, cuts and delays', () => {
    const fault = fc.constantFrom('kill', 'cut', 'broker', 'drop', 'drop-ack', 'mute', 'mute-ack');
    const event = fc.constantFrom('running', 'heartbeat', 'completed');
    fc.assert(
      fc.property(fc.array(fc.tuple(fc.nat(12), fault, event), { maxLength: 6 }), fc.nat(2_000), (faults, delayMs) => {
        world = new World();
        world.replyDelayMs = delayMs;
        const job = reach(world.submit(), 'claimed');
        for (const [ticks, kind, at] of faults) {
          world.pass(ticks / 4);
          if (kind === 'kill') world.restart();
          else if (kind === 'cut') world.server.restart(false);
          else if (kind === 'broker') world.input({ kind: 'brokerConnected' });
          else world.fail(at, kind);
        }
        world.pass(400);
        expect([world.journal.size, world.server.misuse]).toEqual([0, []]);
        expect(['0 failed', '1 processed']).toContain(`${world.runs} ${job.status}`);
      }),
      { seed: 1, numRuns: 60 },
    );
  });
});

describe('a busy host', () => {
  test('leaves a job to other runners, says so, and takes it when it is free', () => {
    world.isHostBusy = true;
    const job = world.submit();
    world.pass(600);
    expect([job.status, world.count('ready'), connections()]).toEqual(['pending', 0, 1]);
    expect(world.status).toMatchObject({
      healthy: true,
      freeSlots: 0,
      reason: expect.stringContaining('host is free'),
    });
    world.isHostBusy = false;
    reach(job, 'claimed', 2);
    expectDelivered(job, ['running']);
  });

  test('claims no second job when other work follows a benchmark', () => {
    const [job, next] = [running(), world.submit()];
    world.isHostBusy = true;
    world.pass(60);
    expect([job.status, next.status]).toEqual(['processed', 'pending']);
  });

  test.each([
    [{}, 1],
    [{ pollTimeoutSec: 55 }, 2],
  ])('has no open poll 3 s after other work arrives, with %j', (settings, dials) => {
    for (let ticks = 8; ticks < 24; ticks += 1) {
      world = new World(settings);
      world.pass(ticks / 4);
      world.isHostBusy = true;
      world.pass(3);
      const job = world.submit();
      world.pass(60);
      expect([job.status, connections()]).toEqual(['pending', dials]);
    }
  });

  test('loses no job and stays connected, however its other work comes and goes', () => {
    fc.assert(
      fc.property(fc.array(fc.tuple(fc.nat(16), fc.boolean()), { maxLength: 30 }), fc.nat(600), (changes, delayMs) => {
        world = new World();
        world.replyDelayMs = delayMs;
        for (const [ticks, submits] of changes) {
          world.pass(ticks / 4);
          world.isHostBusy = !world.isHostBusy;
          if (submits) world.submit();
        }
        world.isHostBusy = false;
        world.submit();
        world.until(() => world.server.jobs.every(({ status }) => status === 'processed'), 400);
        expect([connections(), world.server.misuse]).toEqual([1, []]);
      }),
      { seed: 1, numRuns: 30 },
    );
  });
});

describe('a job', () => {
  test('keeps its claim while it waits for the host, and is running only from its real start', () => {
    world = new World({ claimsWhileBusy: true });
    world.isHostBusy = true;
    const job = world.submit();
    world.pass(1_000);
    expect([job.status, world.status.jobs[0].op]).toEqual(['claimed', 'waiting']);
    world.isHostBusy = false;
    expectDelivered(job, ['running']);
  });

  test('fails when the host stays busy, and does not run later', () => {
    const job = reach(world.submit(), 'claimed');
    world.isHostBusy = true;
    expect(reach(job, 'failed', 3_610).error).toContain('--max-wait-sec');
    world.isHostBusy = false;
    world.pass(5);
    expect(world.runs).toBe(0);
  });

  test('does not run again when the broker has lost its journal', () => {
    const job = running();
    world.tasks.clear();
    world.input({ kind: 'brokerConnected' });
    expect([reach(job, 'failed').error, world.runs]).toEqual([expect.stringContaining('no record'), 1]);
  });

  test('is canceled at the hard limit, with heartbeats on their way, and the next one follows', () => {
    world.runSec = 1_000;
    world.replyDelayMs = 3_000;
    reach(running({ config: { timeout: 5 } }), 'canceled', 70);
    running();
    expect([world.count('canceled'), connections(), world.journal.size]).toEqual([1, 1, 1]);
  });

  test('whose `canceled` message the server rejects does not block the next job', () => {
    const job = running();
    job.status = 'canceled';
    world.until(() => world.effects.some(({ kind }) => kind === 'cancelTask'));
    job.status = 'failed';
    running();
    expect([world.count('canceled'), world.journal.has(job.uuid)]).toEqual([3, false]);
  });

  test.each([
    ['spec.sandbox', { spec: { sandbox: 'future' } }],
    ['config.env', { config: { env: Object.fromEntries(Array.from({ length: 256 }, (_, at) => [`V${at}`, ''])) } }],
  ])('with an unreadable %s fails with the reason', (field, changes) => {
    expect(reach(world.submit(changes), 'failed').error).toContain(field);
    expect([connections(), world.tasks.size]).toEqual([1, 0]);
  });

  test('that was claimed into a half-open connection fails, and the runner notices', () => {
    world.fail('job', 'mute');
    const lost = world.submit();
    expectDelivered(world.submit(), ['running'], 45);
    expect(reach(lost, 'failed', 90).history).toEqual(['claimed', 'failed']);
  });
});

describe('a server with a smaller message limit than configured', () => {
  beforeEach(() => {
    world.server.maxMessageBytes = 20_000;
  });

  test('gets the result with shorter logs', () => {
    world.result = { iterations: [iteration({ stderr: 'x'.repeat(50_000) })] };
    expectDelivered(world.submit(), ['running']);
  });

  test('gets the reason for the failure, other jobs without a reconnect loop, and the result once it fits', () => {
    world.result = { iterations: [iteration({ stdout: '42'.padEnd(50_000) })] };
    const job = reach(world.submit(), 'failed');
    expect(job.error).toContain('request_body_max_bytes');
    world.result = { iterations: [iteration()] };
    world.runSec = 320;
    reach(world.submit(), 'processed', 340);
    world.pass(3_600);
    expect(connections()).toBeLessThan(12);
    world.server.maxMessageBytes = 60_000;
    expect(reach(job, 'processed', 3_600).metrics).toEqual([42]);
  });
});

describe('the connection', () => {
  test('backs off for a refused key, says so once, and recovers', () => {
    world.key = 'wrong';
    world.pass(3_600);
    expect(world.status).toMatchObject({ state: 'refused', healthy: false, reason: expect.stringContaining('key') });
    expect(world.effects.filter(({ level }) => level === 'error')).toHaveLength(1);
    expect(connections()).toBeLessThan(25);
    world.key = world.server.key;
    expectDelivered(world.submit(), ['running'], 310);
  });

  test('stays under the rate limit when it is cut after every job', () => {
    world.runSec = 0;
    world.server.fault = (event) => (event === 'completed' && world.count(event) % 2 === 1 ? 'drop-ack' : undefined);
    const jobs = Array.from({ length: 25 }, () => world.submit());
    reach(jobs.at(-1), 'processed', 600);
    expect(connections()).toBe(25);
  });

  test('is renewed 30 s after the poll timeout, even if pongs arrive', () => {
    world = new World({ pollTimeoutSec: 55 });
    world.server.tick = () => undefined;
    world.pass(85);
    expect(connections()).toBe(1);
    world.until(() => connections() === 2, 3);
  });

  test('reports an update and asks again only after minutes', () => {
    world.server.offersUpdate = true;
    world.pass(290);
    expect(world.status).toMatchObject({ state: 'update_offered', reason: expect.stringContaining('0.6.12') });
    expect(connections()).toBe(1);
    expect(JSON.stringify(world.effects)).not.toContain('update.invalid');
  });

  test('withdraws its poll for a pause and then stays open', () => {
    world.pass(5);
    world.input({ kind: 'pauseChanged', paused: true });
    world.pass(1);
    const job = world.submit();
    world.pass(600);
    expect([job.status, connections()]).toEqual(['pending', 2]);
    world.input({ kind: 'pauseChanged', paused: false });
    expectDelivered(job, ['running']);
  });
});

test.each([
  [100, 1, 'processed', 0, 105],
  [200, 1, 'failed', 0, 125],
  [100, 2, 'failed', 75, 5],
])('a job of %d s after %d signals is %s, and the exit code is %d', (runSec, signals, status, code, withinSec) => {
  world.runSec = runSec;
  const job = running();
  const next = world.submit();
  for (let sent = 0; sent < signals; sent += 1) signal();
  world.until(() => world.status.state === 'stopped', withinSec);
  expect([job.status, next.status, world.journal.size]).toEqual([status, 'pending', 0]);
  expect(world.effects.filter((effect) => 'code' in effect).map((effect) => effect.code)).toEqual([1000, code]);
});
