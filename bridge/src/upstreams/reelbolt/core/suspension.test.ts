import { expect, it } from 'vitest';
import { statusOf } from './index.js';
import { JOB, Rig } from './rig.test-kit.js';

const pauseNow = { kind: 'pauseChanged', paused: true, holdsRunning: true, isPausedNow: true } as const;
/** What `stop` makes of the pause. Unlike `resume`, it needs no new connection. */
const plainPause = { kind: 'pauseChanged', paused: true } as const;
const RESUMED = [{ jobId: JOB, leaseEpoch: 1 }];

const compile = (timeoutSec = 1_800) => new Rig().atReelBolt().answered().held({ timeoutSec });
const ends = (rig: Rig) => rig.types.filter((type) => ['op.response', 'fail', 'complete', 'bye'].includes(type));

/** Seconds from now until the pause, and the job, must be over. */
function limits({ state, now }: Rig): number[] {
  const { resumeBy, finishBy } = statusOf(state, now).jobs[0].pauseLimits;
  return [(resumeBy - now) / 1_000, (finishBy - now) / 1_000];
}

it('a paused compile keeps its lease, the host takes no other job, and the op is answered after the resume', () => {
  const rig = compile().running('op-1', 'ffmpeg', { timeoutSec: 600 }).input(pauseNow).advance(120_000);
  expect(rig.of('drain')).toMatchObject([{ payload: { reason: 'paused_by_user' } }]);
  expect(rig.of('heartbeat').at(-1).payload).toMatchObject({ freeSlots: 0, running: RESUMED });
  expect(limits(rig)).toEqual([477, 1_965]);
  rig.input({ kind: 'pauseChanged', paused: false }).welcome(RESUMED).op('op-1').settled('op-1');
  expect(ends(rig)).toEqual(['op.response']);
  expect(rig.of('op.response')).toMatchObject([{ payload: { ok: true } }]);
  expect([rig.did('enqueueOp').length, rig.did('closeSession').length]).toEqual([1, 0]);
});

it("shortly before the op's timeout, the op is answered and the job fails", () => {
  const rig = compile().running('op-1').input(pauseNow).advance(56_900);
  expect(rig.did('closeSession')).toEqual([]);
  expect(rig.advance(100).did('closeSession')).toMatchObject([{ reason: 'pause_too_long' }]);
  expect(ends(rig.advance(1_500))).toEqual(['op.response', 'fail']);
  expect(rig.of('fail')[0].payload.message).toContain('paused the host for longer');
});

it('the job token limits a pause, and the timeout of the job does not', () => {
  const rig = compile(100).advance(10_000).running('op-1', 'ffmpeg', { timeoutSec: 600 }).input(pauseNow);
  expect(limits(rig)).toEqual([375, 375]);
  expect(ends(rig.advance(374_000))).toEqual([]);
  expect(ends(rig.advance(1_000).sessionGone())).toEqual(['op.response', 'fail']);
});

it('a resumed op may run on into the repeated request, which is the last', () => {
  const rig = compile(50).running('op-1').input(pauseNow).advance(55_000).input(plainPause).advance(5_000);
  rig.op('op-1').advance(30_000).input(pauseNow);
  expect(limits(rig)).toEqual([27, 27]);
  expect(rig.settled('op-1').of('op.response')).toMatchObject([{ payload: { ok: true } }]);
  expect(rig.did('enqueueOp')).toHaveLength(1);
});

it('between two ops only the token counts, and the next op brings its own limit', () => {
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
  expect(ends(rig.advance(45_000).sessionGone())).toEqual(['op.response', 'fail']);
});

it('a job from the journal of 0.4.0 is judged by the gateway that resumes it', () => {
  const { atOwnGateway: _, ...row } = JSON.parse(compile().running('op-1').records.at(-1).text);
  const rig = new Rig({}, [JSON.stringify(row)]).input(pauseNow).brokerUp();
  rig.gatewayKind = 'reelbolt';
  expect(statusOf(rig.welcome(RESUMED).state, rig.now).jobs).toMatchObject([{ isReplayed: false, ending: false }]);
});

it("a bridge that stops during the pause reports its drain's limit", () => {
  const rig = compile().running('op-1', 'ffmpeg', { timeoutSec: 600 }).input(pauseNow);
  expect(limits(rig.input({ kind: 'stopRequested', reason: 'shutdown' }))).toEqual([120, 120]);
});

it('a stop waits for a compile between two ops until its limit, and records that the run failed', () => {
  const rig = compile().running('op-1').settled('op-1').input({ kind: 'stopRequested', reason: 'shutdown' });
  expect(rig.advance(119_000).did('closeSession')).toEqual([]);
  expect(limits(rig)).toEqual([1, 1]);
  expect(rig.advance(1_000).did('closeSession')).toMatchObject([{ reason: 'owner_stopped' }]);
});

it('an idle limit that the owner has given also ends such a compile', () => {
  const rig = new Rig({ unreplayedIdleMs: 3_000 }).atReelBolt().answered().held();
  expect(ends(rig.input({ kind: 'stopRequested', reason: 'shutdown' }).advance(3_000))[0]).toBe('fail');
});
