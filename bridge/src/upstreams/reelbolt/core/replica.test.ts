import { expect, it } from 'vitest';
import { statusOf } from './index.js';
import { JOB, media, Rig } from './rig.test-kit.js';

const HELD = [{ jobId: JOB, leaseEpoch: 1 }];
const OTHER = { gatewayInstance: 'gw-b' };
const upgraded = { kind: 'linkUpgraded', generation: 2, skewMs: 0 } as const;

function resumed(): Rig {
  const rig = new Rig({ slots: 2 }).atReelBolt().answered().held().running('op-1');
  return rig.input({ kind: 'pauseChanged', paused: true }).mark().input({ kind: 'pauseChanged', paused: false });
}
const idle = (): Rig => resumed().settled('op-1');
const closing = (): Rig => resumed().settled('op-1').running('c', 'close').settled('c', '{}');
/** The connections on which the op was answered. */
const answers = ({ sent }: Rig, opId: string): number[] =>
  sent
    .filter(({ message }) => message.type === 'op.response' && message.payload.opId === opId)
    .map((one) => one.generation);

it('a resume during an op frees the other slot at once, and the op is answered on the new connection', () => {
  const rig = resumed();
  expect(rig.did('dial')).toHaveLength(1);
  expect(statusOf(rig.state, rig.now).reason).toContain('sees it as paused until');
  expect(statusOf(rig.welcome(HELD).state, rig.now)).toMatchObject({ freeSlots: 1, reason: null });
  expect(answers(rig.op('op-1').settled('op-1'), 'op-1')).toEqual([2]);
});

it('a job type whose executor is lost is withdrawn during the op of another job', () => {
  const attributes = { container: 'docker', runtimeImageDigest: `sha256:${'0'.repeat(64)}`, maxOutputBytes: 1_000 };
  const rig = new Rig({ slots: 2 });
  rig.gatewayKind = 'reelbolt';
  rig.brokerUp([media(), { tasks: { 'reelbolt.remotion.workspace-session.v1': { attributes } } }]).welcome();
  rig.answered().held().running('op-1');
  rig
    .input({ kind: 'runtimesChanged', runtimes: [media()] })
    .advance(5_000)
    .input(upgraded);
  const offersRemotion = ({ payload }) => payload.capabilities.jobTypes.includes('remotion.workspace-session');
  expect(rig.of('hello').map(offersRemotion)).toEqual([true, false]);
});

it('the 4409 of the same replica may come before its welcome', () => {
  const rig = idle().input(upgraded).closed(4409).welcome(HELD).running('op-2').settled('op-2');
  expect([answers(rig, 'op-2'), rig.state.supersededAt]).toEqual([[2], []]);
});

it('a connection to another replica is dropped, an op that crossed its hello is answered, and the host dials again', () => {
  const rig = idle().input(upgraded).running('op-2').welcome(HELD, OTHER).settled('op-2');
  expect(rig.did('destroyLink')).toMatchObject([{ generation: 2 }]);
  expect(answers(rig, 'op-2')).toEqual([1]);
  expect(rig.advance(5_000).welcome(HELD).generation).toBe(3);
});

it('a hello without an answer leaves the job on the old connection', () => {
  const rig = idle().input(upgraded).advance(10_000).running('op-2').settled('op-2');
  expect([rig.did('destroyLink'), answers(rig, 'op-2')]).toMatchObject([[{ generation: 2 }], [1]]);
});

it.each([
  ['the same', {}, 2],
  ['another', OTHER, 1],
])('close is answered at the replica that sent it, once %s replica has sent a welcome', (_, replica, generation) => {
  const rig = closing().advance(1_000);
  expect(answers(rig, 'c')).toEqual([]);
  expect(answers(rig.welcome(HELD, replica), 'c')).toEqual([generation]);
  expect(rig.state.link).toMatchObject({ phase: 'open', drainSent: false });
});

it('close waits no longer than 10 s, and not during a pause', () => {
  expect(answers(closing().advance(10_000), 'c')).toEqual([1]);
  expect(answers(closing().input({ kind: 'pauseChanged', paused: true }).advance(0), 'c')).toEqual([1]);
});

it.each([
  ['got no welcome', (rig: Rig) => rig.advance(10_000)],
  ['broke', (rig: Rig) => rig.input({ kind: 'linkClosed', generation: 2, code: 1006, reason: '' })],
])('the late 4409 for a new connection that %s does not count as a take-over', (_, lose) => {
  const rig = lose(idle().input(upgraded)).closed(4409);
  expect([rig.state.supersededAt, rig.did('closeSession'), rig.redialIn <= 5_000]).toEqual([[], [], true]);
  expect(answers(rig.advance(rig.redialIn).welcome(HELD).running('op-2').settled('op-2'), 'op-2')).toEqual([3]);
});

it('the replica that got the answer to close has its 5 s to end the job, before another gets complete', () => {
  const rig = closing().welcome(HELD, OTHER).sessionGone();
  expect(rig.advance(5_000).of('complete')).toEqual([]);
  expect(rig.advance(1_000).of('complete')).toHaveLength(1);
});

it('the back-off after reaching another replica ends with the job, but that after a failed dial stays', () => {
  const rig = idle().welcome(HELD, OTHER).mark();
  rig.gateway({ type: 'cancel', jobId: JOB, payload: { reason: 'user', graceSec: 10 } });
  expect(rig.did('dial')).toHaveLength(1);
  rig.input({ kind: 'linkFailed', generation: 3, message: 'refused', rateLimitedSec: 30 });
  expect(rig.advance(5_000).did('dial')).toHaveLength(1);
});

it('the welcome of another replica does not answer an earlier hello, whose 4409 may still come', () => {
  const rig = idle().input(upgraded).input({ kind: 'linkClosed', generation: 2, code: 1006, reason: '' });
  rig.advance(5_000).welcome(HELD, OTHER).closed(4409);
  expect([rig.state.supersededAt, rig.did('closeSession')]).toEqual([[], []]);
});

it('a 4409 counts as a take-over once every hello has its welcome', () => {
  expect(idle().welcome(HELD, OTHER).closed(4409).state.supersededAt).toHaveLength(1);
});
