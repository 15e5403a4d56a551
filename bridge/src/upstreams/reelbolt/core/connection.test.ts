import { describe, expect, it } from 'vitest';
import { redialMs } from '../../../core/back-off.js';
import { statusOf, verdictOf } from './index.js';
import { JOB, media, Rig, SESSION } from './rig.test-kit.js';

describe('handshake', () => {
  it('sends hello first, and nothing else before the welcome [RB-HS-01]', () => {
    const rig = new Rig().brokerUp();
    expect(rig.did('dial')).toMatchObject([{ generation: 1 }]);
    rig.input({ kind: 'linkUpgraded', generation: 1, skewMs: 0 });
    expect(rig.sent).toMatchObject([{ generation: 1, message: { type: 'hello', payload: { running: [] } } }]);
    rig.assign().op('op-1').advance(9_000);
    expect(rig.types).toEqual([]);
  });

  it('gives up a connection without a welcome after 10 s', () => {
    const rig = new Rig().brokerUp().input({ kind: 'linkUpgraded', generation: 1, skewMs: 0 }).advance(10_000);
    expect(rig.did('destroyLink')).toMatchObject([{ generation: 1 }]);
    expect(rig.state.problem).toMatchObject({ code: 'unreachable' });
  });

  it('waits a moment for executors before the first dial, but not for ever', () => {
    const rig = new Rig().advance(2_900);
    expect(rig.did('dial')).toEqual([]);
    rig.advance(200);
    expect(rig.did('dial')).toHaveLength(1);
  });

  it('sends ready with the free slots after the welcome [RB-MSG-04]', () => {
    expect(new Rig({ slots: 3 }).connected().types).toEqual(['ready']);
  });

  it('obeys the heartbeat interval in the welcome', () => {
    const rig = new Rig().brokerUp().welcome([], { heartbeatSec: 5 }).answered().advance(16_000);
    expect(rig.of('heartbeat')).toHaveLength(3);
  });
});

describe('silence', () => {
  it('without a readable identity no hello is sent, and the bridge dials again after the back-off', () => {
    const rig = new Rig().brokerUp();
    rig.auth = null;
    rig.input({ kind: 'linkUpgraded', generation: 1, skewMs: 0 });
    expect(rig.sent).toEqual([]);
    expect(rig.did('destroyLink')).toMatchObject([{ generation: 1 }]);
    expect(rig.did('log').map(({ event }) => event)).toContain('hello.failed');
    expect(rig.redialIn).toBe(500);
  });

  it('after 45 s without a message the socket is destroyed, and the bridge dials at once [RB-LIV-02]', () => {
    const rig = new Rig().connected().mark().advance(44_900);
    expect(rig.did('destroyLink')).toEqual([]);
    rig.advance(200);
    expect(rig.did('destroyLink')).toMatchObject([{ generation: 1 }]);
    expect(rig.did('dial')).toMatchObject([{ generation: 2 }]);
  });

  it('with a job the bridge dials again after 30 s, and the next gateway resumes it within its lease', () => {
    const rig = new Rig().connected().held().mark().advance(29_900);
    expect(rig.did('destroyLink')).toEqual([]);
    rig.advance(200);
    expect(rig.did('dial')).toMatchObject([{ generation: 2 }]);
    expect(rig.state.jobs.get(JOB)?.leaseUntil).toBeGreaterThan(rig.now + 10_000);
  });

  it('an op just before the gateway falls silent does not delay the next dial', () => {
    const rig = new Rig().connected().held().advance(14_900).running('op-1').mark().advance(15_000);
    expect(rig.did('destroyLink')).toEqual([]);
    rig.advance(200);
    expect(rig.did('dial')).toMatchObject([{ generation: 2 }]);
    expect(rig.state.jobs.get(JOB)?.leaseUntil).toBeGreaterThan(rig.now + 10_000);
  });

  it('any well-formed message counts, even of an unknown type [RB-LIV-02] [RB-LIV-03]', () => {
    const rig = new Rig().connected();
    rig.advance(40_000).text('{"v":1,"type":"hint"}').advance(40_000);
    expect(rig.state.link.phase).toBe('open');
    rig.text('{"v":1,"type":"cancel","id":"x","jobId":"j","payload":{"graceSec":-1}}').advance(6_000);
    expect(rig.did('destroyLink')).toHaveLength(1);
  });

  it('events of an older connection change nothing', () => {
    const rig = new Rig().connected().advance(45_100).welcome().mark();
    for (const code of [1006, 4409, 4401, 1009]) rig.input({ kind: 'linkClosed', generation: 1, code, reason: '' });
    rig.gateway({ type: 'cancel', jobId: JOB, payload: { reason: 'user', graceSec: 10 } }, 'old', 1);
    expect(rig.state).toMatchObject({ generation: 2, link: { phase: 'open' } });
    expect(rig.types).toEqual([]);
  });
});

describe('heartbeats and leases', () => {
  it('a heartbeat leaves every 15 s with the free slots, the held jobs and their epochs [RB-JOB-05]', () => {
    const rig = new Rig({ slots: 2 }).connected().answered().held({ leaseEpoch: 7 }).advance(46_000);
    const beats = rig.sent.filter((one) => one.message.type === 'heartbeat');
    expect(beats.map((one) => one.at - 1_000_000)).toEqual([15_000, 30_000, 45_000]);
    expect(beats.at(0)?.message.payload).toEqual({ freeSlots: 1, running: [{ jobId: JOB, leaseEpoch: 7 }] });
  });

  it('a lease ends 45 s after its last answered heartbeat was sent, and nothing more is sent for it [RB-FEN-04]', () => {
    const rig = new Rig().connected().held().running('op-1').advance(15_000);
    rig.advance(3_000).answer([{ jobId: JOB, ok: true }]);
    expect(rig.state.jobs.get(JOB)?.leaseUntil).toBe(1_000_000 + 15_000 + 45_000);
    for (let tick = 0; tick < 6; tick += 1) {
      rig.advance(8_000).text('{"v":1,"type":"noise"}');
    }
    expect(rig.state.jobs.size).toBe(0);
    expect(rig.did('closeSession')).toHaveLength(1);
    rig.mark().settled('op-1').sessionGone().advance(10_000);
    expect(rig.types.filter((type) => !['heartbeat', 'ready'].includes(type))).toEqual([]);
  });

  it('a second answer to the same heartbeat renews nothing', () => {
    const rig = new Rig().connected().held().advance(15_000).answer().advance(10_000).answer();
    expect(rig.state.jobs.get(JOB)?.leaseUntil).toBe(1_000_000 + 60_000);
  });

  it('ok:false stops the job, and not even complete is sent for it [RB-JOB-07] [RB-FEN-04]', () => {
    const rig = new Rig().connected().held().running('op-1').advance(15_000).mark();
    rig.answer([{ jobId: JOB, ok: false }]);
    expect(rig.did('closeSession')).toMatchObject([{ localId: SESSION }]);
    rig
      .settled('op-1')
      .sessionGone()
      .gateway({ type: 'cancel', jobId: JOB, payload: { reason: 'lease_lost', graceSec: 10 } });
    rig.advance(9_000);
    expect(rig.types).toEqual(['ready']);
  });

  it('ok:false for an old epoch does not stop the new one', () => {
    const rig = new Rig({ slots: 2 })
      .connected()
      .held()
      .advance(15_000)
      .held({ leaseEpoch: 2 })
      .answer([{ jobId: JOB, ok: false }]);
    expect(rig.state.jobs.get(JOB)?.epoch).toBe(2);
  });

  it('after 20 s of sleep one heartbeat leaves at once, and no job is lost', () => {
    const rig = new Rig().connected().held().running('op-1').mark().sleep(20_000).input({ kind: 'timePassed' });
    expect(rig.types).toEqual(['heartbeat']);
    expect(rig.state.jobs.size).toBe(1);
  });

  it('after ten minutes of sleep the leases end first, then the socket; nothing old is sent', () => {
    const rig = new Rig().connected().held().running('op-1').mark().sleep(600_000).settled('op-1');
    expect(rig.did('closeSession')).toHaveLength(1);
    expect(rig.did('destroyLink')).toHaveLength(1);
    expect(rig.did('dial')).toHaveLength(1);
    expect(rig.types).toEqual([]);
    expect(rig.state.attempt).toBe(0);
    rig.input({ kind: 'linkUpgraded', generation: 2, skewMs: 0 });
    expect(rig.of('hello').at(-1)?.payload.running).toEqual([]);
    expect(rig.advance(9_000).did('destroyLink')).toHaveLength(1);
  });

  it('messages that waited in the socket while the process slept past the limit are ignored', () => {
    const rig = new Rig().connected().mark().sleep(60_000).assign();
    expect(rig.did('probeBroker')).toEqual([]);
    expect(rig.types).toEqual([]);
  });
});

describe('close codes', () => {
  const table: [number, string, number, number, string][] = [
    [1000, 'normal', 0, 60_000, 'unreachable'],
    [1001, 'going away', 0, 20_000, 'unreachable'],
    [1006, 'cut', 0, 60_000, 'unreachable'],
    [1009, 'too large', 0, 60_000, 'unreachable'],
    [1011, 'server error', 0, 60_000, 'unreachable'],
    [4400, 'bad hello', 300_000, 600_000, 'incompatible'],
    [4401, 'revoked', 300_000, 600_000, 'revoked'],
    [4403, 'forbidden', 300_000, 600_000, 'forbidden'],
    [4408, 'heartbeat timeout', 0, 20_000, 'unreachable'],
    [4409, 'superseded', 60_000, 90_000, 'superseded'],
    [4429, 'rate limited', 60_000, 600_000, 'rate_limited'],
  ];
  it.each(table)('%i (%s) waits between %i and %i ms [RB-ENV-09]', (code, _name, low, high, trouble) => {
    for (const random of [0, 0.5, 0.999]) {
      const rig = new Rig().connected();
      rig.random = random;
      rig.closed(code);
      expect(rig.redialIn).toBeGreaterThanOrEqual(low);
      expect(rig.redialIn).toBeLessThanOrEqual(high);
      expect(rig.state.problem?.code).toBe(trouble);
    }
  });

  describe.each([
    ['a redial', (rig: Rig) => rig.closed().advance(500)],
    ['a handover', (rig: Rig) => rig.brokerUp([media('7.1')]).advance(1_000)],
  ])('4400 during %s', (_name, dial) => {
    /** The upgrade takes a second, so the gateway's limit for `hello` ends before the bridge's limit for `welcome`. */
    function closedAfter(handshakeMs: number): Rig {
      const rig = dial(new Rig().connected().answered().held().advance(20_000));
      rig.advance(1_000).input({ kind: 'linkUpgraded', generation: 2, skewMs: 0 });
      return rig.advance(handshakeMs - 1_000).closed(4400);
    }

    it('means an incompatible gateway within the 10 s that a hello may take', () => {
      const rig = closedAfter(9_900);
      expect(rig.redialIn).toBeGreaterThanOrEqual(300_000);
      expect(rig.state.problem?.code).toBe('incompatible');
    });

    it('is retried after those 10 s, so that a late hello costs no lease', () => {
      const rig = closedAfter(10_000);
      expect(rig.state.problem?.code).toBe('unreachable');
      const running = [{ jobId: JOB, leaseEpoch: 1 }];
      rig.advance(2_000).welcome(running).advance(60_000);
      expect(rig.of('heartbeat').at(-1)?.payload.running).toEqual(running);
      expect(rig.state.jobs.has(JOB)).toBe(true);
    });
  });

  it.each([4401, 4409])('%i ends the jobs, because another runner may have them [RB-HS-11]', (code) => {
    const rig = new Rig().connected().held().running('op-1').mark().closed(code);
    expect(rig.state.jobs.size).toBe(0);
    expect(rig.did('closeSession')).toHaveLength(1);
  });

  it.each([1001, 1006, 4408, 4429, 1009])('%i keeps the jobs', (code) => {
    const rig = new Rig().connected().held().running('op-1').mark().closed(code);
    expect(rig.state.jobs.size).toBe(1);
    expect(rig.did('closeSession')).toEqual([]);
  });

  it('4401 with a wrong clock is reported as clock_skew and retried at the ordinary pace', () => {
    const rig = new Rig().brokerUp();
    rig.input({ kind: 'linkUpgraded', generation: 1, skewMs: -17 * 60_000 }).closed(4401);
    expect(rig.state.problem).toMatchObject({ code: 'clock_skew', message: expect.stringContaining('1020 s behind') });
    expect(rig.redialIn).toBeLessThanOrEqual(1_000);
    rig.advance(1_000).welcome();
    expect(rig.state.problem).toBeNull();
  });

  it('the bridge stops dialling after another connection took over three times in ten minutes', () => {
    const rig = new Rig().connected();
    for (let round = 0; round < 2; round += 1) {
      rig.closed(4409);
      rig.advance(rig.redialIn).welcome();
    }
    rig.closed(4409);
    expect(rig.state.link.phase).toBe('halted');
    expect(rig.state.problem).toMatchObject({
      code: 'identity_conflict',
      message: expect.stringContaining('device init'),
    });
    rig.mark().advance(3_600_000);
    expect(rig.did('dial')).toEqual([]);
  });

  it('the bridge continues to dial if the take-overs are far apart', () => {
    const rig = new Rig().connected();
    for (let round = 0; round < 5; round += 1) {
      rig.closed(4409);
      rig.advance(rig.redialIn).welcome().answered().advance(400_000);
    }
    expect(rig.state.link.phase).toBe('open');
  });

  it('after 1009 the answer that was too large is not sent again: the gateway gets an error instead [RB-ENV-02] [RB-ENV-09]', () => {
    const rig = new Rig()
      .connected()
      .held()
      .running('op-1', 'read')
      .settled('op-1', `{"content":"${'x'.repeat(100_000)}"}`)
      .closed(1009);
    expect(rig.effects.filter((effect) => effect.kind === 'log' && effect.event === 'message.oversized')).toMatchObject(
      [{ fields: { opId: 'op-1' } }],
    );
    rig
      .advance(5_000)
      .welcome([{ jobId: JOB, leaseEpoch: 1 }])
      .mark()
      .op('op-1', 'read');
    expect(rig.did('enqueueOp')).toEqual([]);
    expect(rig.of('op.response').at(-1)?.payload).toMatchObject({ ok: false, error: { code: 'file_too_large' } });
  });

  it('an oversized message of the gateway is refused with 1009, then the bridge reconnects as usual', () => {
    const rig = new Rig().connected().mark();
    rig.text(`{"v":1,"type":"bye","id":"x","payload":{"x":"${'x'.repeat(2 ** 22)}"}}`);
    expect(rig.did('closeLink')).toMatchObject([{ code: 1009 }]);
    rig.closed(1009).advance(1_000);
    expect(rig.did('dial')).toHaveLength(1);
  });
});

describe('useless messages', () => {
  const floods: [string, (rig: Rig, at: number) => void][] = [
    ['ops of jobs that are not held', (rig, at) => rig.op(`op-${at}`)],
    ['jobs that do not fit', (rig, at) => rig.assign({ jobId: `job-${at}`, jobType: 'video.dream' })],
    [
      'cancels of unknown jobs',
      (rig) => rig.gateway({ type: 'cancel', jobId: JOB, payload: { reason: 'user', graceSec: 1 } }),
    ],
    ['heartbeats that answer none', (rig) => rig.answer()],
    ['goodbyes', (rig) => rig.gateway({ type: 'bye', payload: { reason: 'x' } })],
    ['unknown types', (rig) => rig.text('{"v":1,"type":"nonsense"}')],
  ];
  it.each(floods)('%s are logged a few times, then counted; a flood ends the connection', (_name, send) => {
    const rig = new Rig().connected().mark();
    for (let at = 0; at < 9_999; at += 1) send(rig, at);
    expect(rig.did('log').length).toBeLessThanOrEqual(10);
    expect(rig.state.link.phase).toBe('open');
    send(rig, 9_999);
    expect(rig.did('closeLink')).toMatchObject([{ code: 1008, reason: 'too many invalid messages' }]);
    rig.closed(1008);
    expect(rig.redialIn).toBeGreaterThanOrEqual(60_000);
    expect(rig.state.problem?.message).toMatch(/invalid messages/);
  });

  it('repeated cancels of one job commit its end once', () => {
    const rig = new Rig().connected().held().running('op-1').mark();
    const before = rig.records.length;
    for (let at = 0; at < 100; at += 1)
      rig.gateway({ type: 'cancel', jobId: JOB, payload: { reason: 'user', graceSec: 10 } });
    expect(rig.records.length - before).toBe(1);
    expect(rig.did('closeSession')).toHaveLength(1);
    rig.sessionGone();
    expect(rig.of('complete')).toHaveLength(1);
  });

  it('a gateway whose deadAfterSec is 1 is not dialled every second', () => {
    const rig = new Rig().brokerUp();
    for (const end = rig.now + 60_000; rig.now < end; rig.advance(1_000)) {
      if (rig.state.link.phase === 'dialling') rig.welcome([], { heartbeatSec: 1, deadAfterSec: 1 });
    }
    expect(rig.did('dial').length).toBeLessThanOrEqual(6);
  });

  it('the number of unlogged messages is logged after a minute', () => {
    const rig = new Rig().connected().answered().mark();
    for (let at = 0; at < 100; at += 1) rig.op(`op-${at}`);
    rig.advance(61_000);
    expect(
      rig
        .did('log')
        .filter(({ event }) => event === 'op.unheld')
        .at(-1),
    ).toMatchObject({ fields: { more: 95 } });
    expect(rig.state.link.phase).toBe('open');
  });
});

describe('status', () => {
  it('names the identity that the gateway refused', () => {
    const rig = new Rig({ identity: 'device "d-1" with the public key K' }).connected().closed(4401);
    expect(statusOf(rig.state, rig.now).reason).toContain('device "d-1" with the public key K');
  });
});

describe('back-off', () => {
  it('spreads the dials evenly, also at the longest wait', () => {
    const buckets = new Map<number, number>();
    for (let bridge = 0; bridge < 200; bridge += 1) {
      const random = (bridge + 0.5) / 200;
      const second = Math.floor(redialMs(20, random, false) / 1_000);
      buckets.set(second, (buckets.get(second) ?? 0) + 1);
    }
    expect(Math.max(...buckets.values())).toBeLessThanOrEqual(10);
    expect(Math.max(...buckets.keys())).toBe(59);
  });

  it('stays at 5 s or less while a lease runs, so that at least four dials fit into it', () => {
    const rig = new Rig().connected().held().advance(1).mark();
    rig.random = 0.999;
    rig.closed(1006);
    let dials = 0;
    const end = rig.now + 44_000;
    while (rig.now < end) {
      rig.advance(rig.redialIn);
      dials += 1;
      rig.input({ kind: 'linkFailed', generation: rig.generation, message: 'refused', rateLimitedSec: null });
    }
    expect(dials).toBeGreaterThanOrEqual(8);
  });

  it('starts again from the shortest wait only after a connection that lasted', () => {
    const rig = new Rig().connected();
    rig.random = 0.999;
    for (let round = 0; round < 8; round += 1) rig.closed(1006).advance(rig.redialIn).welcome();
    rig.closed(1006);
    expect(rig.redialIn).toBeGreaterThan(50_000);
    rig.advance(rig.redialIn).welcome().advance(15_000).answer().closed(1006);
    expect(rig.redialIn).toBeLessThanOrEqual(1_000);
  });

  it.each([1001, 1011])('grows while a job is held, although each welcome is followed by an answer (%i)', (code) => {
    const rig = new Rig().connected().held();
    let dials = 0;
    for (const end = rig.now + 60_000; rig.now < end; dials += 1) {
      rig.answer([{ jobId: JOB, ok: true }]).closed(code);
      rig.advance(rig.redialIn).welcome([{ jobId: JOB, leaseEpoch: 1 }]);
    }
    expect(rig.state.jobs.size).toBe(1);
    expect(dials).toBeLessThanOrEqual(30);
  });

  it('grows for rate limits, and obeys Retry-After', () => {
    const facts = { skewMs: null, identity: '' };
    expect(verdictOf(4429, { ...facts, attempt: 0, random: 0.5 }).waitMs).toBe(90_000);
    expect(verdictOf(4429, { ...facts, attempt: 5, random: 0.999 }).waitMs).toBeGreaterThan(500_000);
    const rig = new Rig()
      .brokerUp()
      .input({ kind: 'linkFailed', generation: 1, message: 'HTTP 429', rateLimitedSec: 1_000 });
    expect(rig.redialIn).toBe(1_000_000);
  });
});
