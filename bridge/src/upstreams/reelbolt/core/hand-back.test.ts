import { describe, expect, it } from 'vitest';
import { statusOf } from './index.js';
import { JOB, Rig, SESSION } from './rig.test-kit.js';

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

it('a gateway up to 0.3.0 gets a code for which it quarantines nobody', () => {
  const rig = new Rig().connected().held().running('op-1').input(cancel).sessionGone();
  expect(ends(rig)).toEqual(['fail']);
  expect(rig.of('fail')).toMatchObject([{ payload: { class: 'runner', code: 'shutting_down', retryable: true } }]);
});

describe("at ReelBolt's gateway", () => {
  it('a cancel releases the op with op_expired, and then fails the job', () => {
    const rig = new Rig().atReelBolt().held().running('op-1').input(cancel).sessionGone();
    expect(ends(rig)).toEqual(['op.response', 'fail']);
    expect(rig.of('op.response')).toMatchObject([{ payload: { error: { code: 'op_expired' } } }]);
  });

  it('pause --now sends drain and bye, nothing about the job, and dials again when the pause ends', () => {
    const rig = new Rig().atReelBolt().held().running('op-1').mark().input(pauseNow);
    expect(rig.did('closeSession')).toMatchObject([{ reason: 'handed_back' }]);
    rig.sessionGone().closed(1000).advance(100_000);
    expect(rig.types).toEqual(['drain', 'bye']);
    expect(rig.of('drain')).toMatchObject([{ payload: { reason: 'paused_by_user' } }]);
    expect(statusOf(rig.state, rig.now)).toMatchObject({ state: 'paused', healthy: true, jobs: [] });
    expect(rig.did('dial')).toEqual([]);
    expect(rig.input({ kind: 'pauseChanged', paused: false }).did('dial')).toHaveLength(1);
  });
});
