import { describe, expect, it } from 'vitest';
import { statusOf } from './index.js';
import { JOB, media, Rig, SESSION } from './rig.test-kit.js';

const NEXT = '00000000-0000-4000-8000-00000000000c';
const cancel = { kind: 'ownerCancelled', jobId: JOB, epoch: 1 } as const;
const pauseNow = { kind: 'pauseChanged', paused: true, holdsRunning: true, isPausedNow: true } as const;
const stop = { kind: 'stopRequested', reason: 'shutdown' } as const;

const named = () => new Rig().brokerUp().welcome([], { software: 'reelhost-gateway' }).answered();
const ends = (rig: Rig) => rig.types.filter((type) => ['op.response', 'fail', 'complete', 'bye'].includes(type));

describe('at our gateway', () => {
  it.each([
    ['cancelled it', [cancel]],
    ['paused', [pauseNow]],
    ['stopped', [stop, stop]],
  ])('the owner %s: fail follows when the work has stopped, and the op gets no answer', (why, inputs) => {
    const rig = named().held().running('op-1').mark();
    for (const input of inputs) rig.input(input);
    expect(rig.did('closeSession')).toMatchObject([{ localId: SESSION, reason: 'handed_back' }]);
    expect(ends(rig.advance(1_000))).toEqual([]);
    expect(ends(rig.sessionGone())[0]).toBe('fail');
    expect(rig.of('fail')).toMatchObject([
      { payload: { class: 'runner', code: 'handed_back', retryable: true, message: expect.stringContaining(why) } },
    ]);
  });

  it('a job between two ops, or before its first, is handed back at once', () => {
    expect(ends(named().held().running('op-1').settled('op-1').mark().input(cancel).sessionGone())).toEqual(['fail']);
    expect(ends(named().held().input(cancel))).toEqual(['fail']);
  });

  it('work that does not stop is handed back after 30 s, and the message says so', () => {
    const rig = named().held().running('op-1').input(cancel).sessionGone(SESSION, false);
    expect(rig.advance(29_000).of('fail')).toEqual([]);
    expect(rig.advance(1_000).of('fail')[0]?.payload.message).toMatch(/may still run$/);
  });

  it('a hand-back survives a restart of the bridge', () => {
    const rig = named().held().running('op-1').input(cancel).reborn().brokerUp();
    rig.welcome([{ jobId: JOB, leaseEpoch: 1 }], { software: 'reelhost-gateway' });
    expect(rig.of('fail')).toMatchObject([{ payload: { code: 'handed_back' } }]);
  });

  it('an ordinary pause, a [guest] rule, a cancel of another epoch and a running close hand nothing back', () => {
    const rig = named().held().running('op-1');
    rig.input({ kind: 'pauseChanged', paused: true, holdsRunning: true }).input({ ...cancel, epoch: 0 });
    rig.settled('op-1').running('c', 'close').input(cancel).input(pauseNow).settled('c', '{}').sessionGone();
    expect(ends(rig)).toEqual(['op.response', 'op.response', 'complete']);
  });

  it('cancelled work is rejected for 2 minutes, and other work is not', () => {
    const rig = named().held().input(cancel).advance(119_000).mark();
    expect(rig.assign({ jobId: NEXT }).of('reject')).toMatchObject([{ jobId: NEXT, payload: { reason: 'busy' } }]);
    expect(rig.types).toEqual(['reject', 'ready']);
    expect(rig.assign({ jobId: 'other', stepId: 'other' }).did('probeBroker')).toHaveLength(1);
    expect(named().held().input(cancel).advance(120_000).held({ jobId: NEXT }).of('accept')).toHaveLength(2);
  });
});

it('cancelled work is still rejected after a restart of the bridge, until the same time', () => {
  const rig = named().held().input(cancel).advance(60_000).reborn().brokerUp();
  rig.welcome([], { software: 'reelhost-gateway' }).answered().advance(59_000);
  expect(rig.assign({ jobId: NEXT }).of('reject')).toHaveLength(1);
  expect(rig.advance(1_000).held({ jobId: NEXT }).of('accept')).toHaveLength(1);
  expect(rig.reborn().state.cancelledWork.size).toBe(0);
});

it('our gateway gets its job back at pause --now, also from a bridge that has just restarted', () => {
  const rig = new Rig().connected().held().running('op-1').reborn().input(pauseNow);
  expect(rig.did('closeSession')).toMatchObject([{ reason: 'handed_back' }]);
});

describe("at ReelBolt's gateway", () => {
  const jobType = 'remotion.workspace-session';
  const attributes = { container: 'docker', runtimeImageDigest: `sha256:${'0'.repeat(64)}`, maxOutputBytes: 1_000 };
  const runtimes = [media(), { tasks: { [`reelbolt.${jobType}.v1`]: { attributes } } }];
  const moves = (rig: Rig) => rig.types.filter((type) => ['drain', 'op.response', 'fail', 'bye'].includes(type));
  function desktop(): Rig {
    const rig = new Rig({ slots: 2 });
    rig.gatewayKind = 'reelbolt';
    return rig.brokerUp(runtimes).welcome().answered();
  }

  it.each([
    ['cancel', [cancel]],
    ['stop --now', [stop, stop]],
  ])('%s moves a Remotion session with drain, op_expired and fail', (_, inputs) => {
    const rig = desktop().held({ jobType }).running('op-1', 'exec').advance(5_000).mark();
    for (const input of inputs) rig.input(input);
    expect(rig.did('closeSession')).toMatchObject([{ reason: 'handed_back' }]);
    expect(moves(rig.sessionGone()).slice(0, 3)).toEqual(['drain', 'op.response', 'fail']);
    expect(rig.of('op.response')).toMatchObject([{ payload: { error: { code: 'op_expired' } } }]);
    expect(rig.of('fail')).toMatchObject([{ payload: { class: 'runner', code: 'shutting_down' } }]);
  });

  it("a session is handed back only when the engine's cached choice of this host has expired, after 5 s", () => {
    const rig = desktop().held({ jobType }).running('op-1', 'exec').advance(60_000).held({ jobType, jobId: NEXT });
    rig
      .advance(1_000)
      .mark()
      .input(cancel)
      .input({ ...cancel, jobId: NEXT })
      .sessionGone();
    expect(moves(rig.advance(3_900))).toEqual(['drain']);
    expect(moves(rig.advance(100))).toEqual(['drain', 'op.response', 'fail', 'fail']);
  });

  it('drain comes first also when there is no work to stop', () => {
    expect(moves(desktop().held({ jobType }).advance(5_000).input(cancel))).toEqual(['drain', 'fail']);
  });

  it('after a cancel the host drains for 2 minutes, also on a new connection, and then reconnects', () => {
    const rig = desktop().held({ jobType }).input(cancel).advance(60_000).reborn().brokerUp(runtimes);
    expect(moves(rig.welcome().answered().advance(59_000))).toEqual(['drain']);
    expect(statusOf(rig.state, rig.now)).toMatchObject({ healthy: true, freeSlots: 0 });
    expect(moves(rig.advance(1_000))).toEqual(['drain', 'bye']);
    rig.closed(1000).mark().welcome().held({ jobType, jobId: NEXT });
    expect(rig.types).toEqual(['ready', 'accept']);
  });

  it.each([true, false])('a pause keeps a Remotion session, whose commands run on (--now: %s)', (isPausedNow) => {
    const rig = desktop()
      .held({ jobType })
      .running('op-1', 'exec')
      .input({ ...pauseNow, isPausedNow })
      .advance(20_000);
    expect(statusOf(rig.state, rig.now).jobs).toMatchObject([{ ending: false, runsOn: true, staysInPause: true }]);
    expect(moves(rig.settled('op-1'))).toEqual(['drain', 'op.response']);
    expect(rig.did('closeSession')).toEqual([]);
  });

  // ReelBolt's token lasts 300 s longer than `timeoutSec`, and the bridge needs 15 s to end a job.
  const session = () =>
    desktop().held({ jobType, timeoutSec: 100, idleTimeoutSec: 100 }).running('op-1', 'exec').settled('op-1');

  it.each([
    ['pause --now', pauseNow],
    ['a plain pause', { kind: 'pauseChanged', paused: true } as const],
  ])('during %s an idle Remotion session lasts until the stated end of its token', (_, pause) => {
    const rig = session().input(pause);
    expect(statusOf(rig.state, rig.now).jobs[0].pauseLimits).toEqual({ finishBy: rig.now + 385_000 });
    expect(rig.advance(384_900).did('closeSession')).toEqual([]);
    expect(rig.advance(100).did('closeSession')).toMatchObject([{ reason: 'workspace_timed_out' }]);
  });

  it('a resume after its age limit does not end a Remotion session that the engine still uses', () => {
    const rig = session().input(pauseNow).advance(200_000).running('op-2', 'exec').settled('op-2');
    rig.input({ kind: 'pauseChanged', paused: false }).welcome([{ jobId: JOB, leaseEpoch: 1 }]);
    expect(rig.advance(100_000).running('op-3', 'exec').settled('op-3').advance(84_900).did('closeSession')).toEqual(
      [],
    );
    expect(
      rig
        .advance(100)
        .did('closeSession')
        .map(({ reason }) => reason),
    ).toEqual([undefined]);
  });

  it('a bridge that stops keeps an idle Remotion session for as long as it waits for another job', () => {
    const rig = session().held({ jobId: NEXT }).input(stop).advance(60_000);
    const open = () => statusOf(rig.state, rig.now).jobs.flatMap(({ jobId, ending }) => (ending ? [] : jobId));
    expect(open()).toEqual([JOB, NEXT]);
    rig.input({ ...cancel, jobId: NEXT });
    expect(open()).toEqual([]);
  });

  it('a Remotion session on a host that never drained ends at its age limit', () => {
    const rig = session().advance(60_000).running('op-2', 'exec').settled('op-2');
    expect([rig.advance(54_900).did('closeSession').length, rig.advance(100).did('closeSession').length]).toEqual([
      0, 1,
    ]);
  });

  it.each([
    ['video.compile', 'lease_expired'],
    [jobType, 'workspace_expired'],
  ])('the history records that a sleep has ended the lease of a %s', (type, reason) => {
    const rig = desktop().held({ jobType: type }).running('op-1').settled('op-1').sleep(45_000).advance(0);
    expect(rig.did('closeSession')).toMatchObject([{ reason }]);
  });

  it.each([
    ['lease_lost', 'lease_lost'],
    ['revoked', 'lease_lost'],
    ['user', undefined],
  ] as const)('a cancel for %s between two ops closes the session with the reason %s', (reason, recorded) => {
    const rig = desktop().held().running('op-1').settled('op-1');
    rig.gateway({ type: 'cancel', jobId: JOB, payload: { reason, graceSec: 10 } });
    expect(rig.did('closeSession').map((effect) => effect.reason)).toEqual([recorded]);
  });

  it('the history records that a compile was given up because it had no executor', () => {
    const rig = desktop().held().running('op-1').settled('op-1').input({ kind: 'runtimesChanged', runtimes: [] });
    expect(rig.advance(30_000).did('closeSession')).toMatchObject([{ reason: 'unserved' }]);
  });

  it('a refused lease is recorded as lease_lost, not as a failure, because the run may be cancelled', () => {
    const rig = desktop()
      .held()
      .running('op-1')
      .answer([{ jobId: JOB, ok: false }]);
    expect(rig.did('closeSession')).toMatchObject([{ reason: 'lease_lost' }]);
  });

  it.each([
    ['cancel', [cancel]],
    ['stop --now', [stop, stop]],
  ])('%s fails a compile, and does not record it as handed back', (_, inputs) => {
    const rig = desktop().held().running('op-1');
    for (const input of inputs) rig.input(input);
    expect(rig.did('closeSession')).toMatchObject([{ reason: 'owner_stopped' }]);
    expect(ends(rig.sessionGone()).slice(0, 2)).toEqual(['op.response', 'fail']);
    expect(rig.of('op.response')).toMatchObject([{ payload: { error: { code: 'op_expired' } } }]);
  });

  it('a cancelled compile has no replay, so the host neither drains nor rejects the next step', () => {
    const rig = desktop().held().input(cancel).advance(2_000).held({ jobId: NEXT });
    expect([rig.of('drain').length, rig.of('accept').length]).toEqual([0, 2]);
  });
});
