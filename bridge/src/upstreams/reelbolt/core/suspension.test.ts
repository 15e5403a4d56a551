import { expect, it } from 'vitest';
import { statusOf } from './index.js';
import { JOB, Rig } from './rig.test-kit.js';

const pauseNow = { kind: 'pauseChanged', paused: true, holdsRunning: true, isPausedNow: true } as const;
const guestRule = { ...pauseNow, isPausedNow: false } as const;
/** What `stop` makes of the pause. Unlike `resume`, it needs no new connection. */
const plainPause = { kind: 'pauseChanged', paused: true } as const;
const RESUMED = [{ jobId: JOB, leaseEpoch: 1 }];

const compile = (timeoutSec = 1_800) => new Rig().atReelBolt().answered().held({ timeoutSec });
const ends = (rig: Rig) => rig.types.filter((type) => ['op.response', 'fail', 'complete', 'bye'].includes(type));

const runsOn = ({ state, now }: Rig): boolean => statusOf(state, now).jobs[0].runsOn === true;

/** Seconds from now until the op continues by itself, and until the job must be over. */
function limits({ state, now }: Rig): number[] {
  const { finishBy, continuesAt = finishBy } = statusOf(state, now).jobs[0].pauseLimits;
  return [(continuesAt - now) / 1_000, (finishBy - now) / 1_000];
}

it('a paused compile keeps its lease, the host takes no other job, and the op is answered after the resume', () => {
  const rig = compile().running('op-1', 'ffmpeg', { timeoutSec: 600 }).input(pauseNow).advance(120_000);
  expect(rig.of('drain')).toMatchObject([{ payload: { reason: 'paused_by_user' } }]);
  expect(rig.of('heartbeat').at(-1).payload).toMatchObject({ freeSlots: 0, running: RESUMED });
  expect(limits(rig)).toEqual([477, 1_965]);
  rig.input({ kind: 'pauseChanged', paused: false }).settled('op-1');
  expect(ends(rig)).toEqual(['op.response']);
  expect(rig.of('op.response')).toMatchObject([{ payload: { ok: true } }]);
  expect([rig.did('enqueueOp').length, rig.did('closeSession').length]).toEqual([1, 0]);
});

it.each([
  ['pause --now', pauseNow],
  ['a guest rule', guestRule],
])('under %s an op continues before its timeout, and a repeated request gets the whole timeout', (_, pause) => {
  const rig = compile(60).running('op-1').input(pause);
  expect([runsOn(rig.advance(56_900)), runsOn(rig.advance(100))]).toEqual([false, true]);
  expect(runsOn(rig.advance(3_000).op('op-1').advance(56_000))).toBe(true);
  expect(rig.settled('op-1').of('op.response')).toMatchObject([{ payload: { ok: true } }]);
  expect([ends(rig), rig.did('enqueueOp').length]).toEqual([['op.response'], 1]);
});

it('a guest rule leaves a job its whole timeout, also over several ops and a restart', () => {
  const long = { timeoutSec: 300 };
  const first = compile(300).running('op-1', 'ffmpeg', long).input(guestRule).advance(200_000);
  first.input(plainPause).advance(10_000).settled('op-1').input(guestRule).running('op-2', 'ffmpeg', long);
  const rig = first.reborn().input(guestRule).brokerUp().answered().welcome(RESUMED).op('op-2', 'ffmpeg', long);
  expect([runsOn(rig.sessionOpened().advance(69_900)), runsOn(rig.advance(100))]).toEqual([false, true]);
  expect([runsOn(rig.input(pauseNow)), runsOn(rig.input(guestRule))]).toEqual([false, true]);
  expect(ends(rig.advance(290_000))).toEqual([]);
});

it('at our gateway a guest rule suspends an op for half of its timeout, and that time does not count', () => {
  const rig = new Rig().connected().answered().held().running('op-1').input(guestRule);
  expect([runsOn(rig.advance(29_900)), runsOn(rig.advance(100))]).toEqual([false, true]);
  expect(ends(rig.advance(60_000))).toEqual([]);
});

it.each([
  ['ffprobe', 60],
  ['ffmpeg', 30],
  ['stat', 120],
])('%s with a timeout of %i s runs during a pause, and the stated limit is unchanged', (op, timeoutSec) => {
  const rig = compile().input(pauseNow);
  const stated = limits(rig);
  expect([runsOn(rig.running('op-1', op, { timeoutSec })), limits(rig)]).toEqual([true, stated]);
});

it('the job token limits a pause, and the timeout of the job does not', () => {
  const rig = compile(100).advance(10_000).running('op-1', 'ffmpeg', { timeoutSec: 600 }).input(pauseNow);
  expect(limits(rig)).toEqual([375, 375]);
  expect(ends(rig.advance(374_000))).toEqual([]);
  expect(ends(rig.advance(1_000).sessionGone())).toEqual(['op.response', 'fail']);
  expect(rig.did('closeSession')).toMatchObject([{ reason: 'pause_too_long' }]);
});

it('the history records that a job which was never suspended has timed out', () => {
  expect(compile(5).running('op-1').settled('op-1').advance(20_000).did('closeSession')).toMatchObject([
    { reason: 'timed_out' },
  ]);
});

it('an op that arrives during the pause does not move the end of the job', () => {
  const rig = compile().running('op-1', 'stage').input(pauseNow).settled('op-1').advance(100_000);
  expect(limits(rig)).toEqual([1_985, 1_985]);
  expect(limits(rig.running('op-2'))).toEqual([57, 1_985]);
});

it('neither a reconnect nor a restart of the bridge or the broker moves the limit', () => {
  const first = compile().running('op-1').input(pauseNow).advance(10_000);
  first.closed().advance(2_000).welcome(RESUMED).op('op-1').input({ kind: 'brokerLost' }).brokerUp();
  expect(limits(first)[0]).toBe(45);
  const rig = first.reborn().input(pauseNow).brokerUp().answered().welcome(RESUMED).op('op-1').sessionOpened();
  expect(rig.types).toContain('drain');
  expect(limits(rig)[0]).toBe(45);
  expect([runsOn(rig), runsOn(rig.advance(45_000))]).toEqual([false, true]);
});

it('a job from the journal of 0.4.0 counts as replayable or not by the gateway that resumes it', () => {
  const { atOwnGateway: _, ...row } = JSON.parse(compile().running('op-1').records.at(-1).text);
  const rig = new Rig({}, [JSON.stringify(row)]).input(pauseNow).brokerUp();
  rig.gatewayKind = 'reelbolt';
  expect(statusOf(rig.welcome(RESUMED).state, rig.now).jobs).toMatchObject([{ isReplayed: false, ending: false }]);
});

it("a bridge that stops during the pause reports its drain's limit", () => {
  const rig = compile().running('op-1', 'ffmpeg', { timeoutSec: 600 }).input(pauseNow);
  expect(limits(rig.input({ kind: 'stopRequested', reason: 'shutdown' }))).toEqual([120, 120]);
});

it.each([
  ['pause --now', pauseNow, compile],
  ['a guest rule', guestRule, compile],
  ['a guest rule at our own gateway', guestRule, () => new Rig().connected().answered().held()],
])('a bridge that drains continues the op that %s has suspended', (_, pause, held) => {
  const rig = held().running('op-1', 'ffmpeg', { timeoutSec: 600 }).input(pause).advance(1_000);
  expect([runsOn(rig), runsOn(rig.input({ kind: 'stopRequested', reason: 'shutdown' }))]).toEqual([false, true]);
});

it('an op runs while `leave` waits for it, and is suspended again if that command was killed', () => {
  const rig = compile().running('op-1', 'ffmpeg', { timeoutSec: 600 });
  rig.input({ ...pauseNow, leavesBy: rig.now + 120_000 });
  expect([runsOn(rig.advance(119_900)), runsOn(rig.advance(100))]).toEqual([true, false]);
});

it('a stop waits for a compile between two ops until its limit, and records that the run failed', () => {
  const rig = compile().running('op-1').settled('op-1').input({ kind: 'stopRequested', reason: 'shutdown' });
  expect(rig.advance(119_000).did('closeSession')).toEqual([]);
  expect(limits(rig)).toEqual([1, 1]);
  expect(rig.advance(1_000).did('closeSession')).toMatchObject([{ reason: 'owner_stopped' }]);
});

it('a stop ends a compile between two ops at the idle limit that the owner has set', () => {
  const rig = new Rig({ unreplayedIdleMs: 3_000 }).atReelBolt().answered().held();
  expect(ends(rig.input({ kind: 'stopRequested', reason: 'shutdown' }).advance(3_000))[0]).toBe('fail');
});

it.each([
  ['between two ops', (rig: Rig) => rig.running('op-1').settled('op-1')],
  ['during a transfer', (rig: Rig) => rig.running('op-1', 'stage').input(pauseNow).settled('op-1')],
])('a pause %s keeps the job until the stated limit, although it suspended no op', (_, play) => {
  const rig = play(compile(100)).input(pauseNow);
  expect(limits(rig)).toEqual([385, 385]);
  expect(rig.input(plainPause).advance(384_000).did('closeSession')).toEqual([]);
});

it('a job that exceeds its timeout after a guest rule is recorded as timed out, not as paused too long', () => {
  const rig = compile(100).running('op-1').input(guestRule).advance(1_000).input(plainPause).settled('op-1');
  expect(rig.advance(384_000).did('closeSession')).toMatchObject([{ reason: 'timed_out' }]);
});
