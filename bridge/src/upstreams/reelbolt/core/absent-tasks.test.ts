import { expect, it } from 'vitest';
import { media, Rig } from './rig.test-kit.js';

/** The registry of a host that offers these tasks, each with its problem. */
function offering(problems) {
  const offers = Object.entries(problems).map(([task, problem]) => ({ task, problem }));
  const ops = offers.filter(({ problem }) => problem === null).map(({ task }) => `task.${task}`);
  const session = ops.length > 0 && { 'reelbolt.video.compile.v1': { ops, attributes: { blockedOps: [] } } };
  return [media(), { tasks: { ...session, 'reelhost.offers.v1': { attributes: { offers } } } }];
}
const becomes = (problems) => ({ kind: 'runtimesChanged', runtimes: offering(problems) }) as const;
const connected = (problems) =>
  new Rig().brokerUp(offering(problems)).welcome([], { software: 'reelhost-gateway' }).answered().advance(10_000);
const blocked = (rig) => rig.of('ready').at(-1).payload.blockedOps;
const hasLeft = (rig) => rig.of('bye').length > 0;
const nextOps = (rig) => rig.closed(1000).welcome().of('hello').at(-1).payload.capabilities.ops;

it('a task is blocked while its executor restarts, and the connection stays', () => {
  const rig = connected({ ocr: null });
  for (let restarts = 0; restarts < 3; restarts += 1) {
    expect(blocked(rig.input(becomes({ ocr: 'unserved' })))).toEqual(['task.ocr']);
    expect(blocked(rig.advance(59_000).input(becomes({ ocr: null })))).toEqual([]);
  }
  expect(hasLeft(rig.advance(120_000))).toBe(false);
});

it('a task is withdrawn after a minute without its executor, however often another one restarts', () => {
  const rig = connected({ ocr: null, stt: null });
  for (const stt of [null, 'unserved', null, 'unserved', null])
    rig.input(becomes({ ocr: 'unserved', stt })).advance(11_900);
  expect([hasLeft(rig), hasLeft(rig.advance(500))]).toEqual([false, true]);
  expect(nextOps(rig)).toEqual(['task.stt']);
});

it.each([{}, { ocr: 'not_idempotent' }])(
  'a task that is not expected back is blocked, and soon withdrawn (%j)',
  (next) => {
    const rig = connected({ ocr: null }).input(becomes(next));
    expect([blocked(rig), hasLeft(rig.advance(5_000))]).toEqual([['task.ocr'], true]);
    expect(nextOps(rig)).toBeUndefined();
  },
);

it('a task outlasts a restart of the component that offers it', () => {
  const rig = connected({ ocr: null }).input({ kind: 'runtimesChanged', runtimes: [media()] });
  rig.advance(4_000).input(becomes({ ocr: 'unserved' }));
  expect([blocked(rig), hasLeft(rig.advance(50_000))]).toEqual([['task.ocr'], false]);
});

it('a restart does not hold back a new task', () => {
  const rig = connected({ ocr: null }).input(becomes({ ocr: 'unserved', stt: null }));
  expect(nextOps(rig.advance(5_000))).toEqual(['task.stt']);
  expect(hasLeft(rig)).toBe(true);
});

it('a gateway that ignores blockedOps gets a rejection, and a new connection once the task is back', () => {
  const rig = connected({ ocr: null, stt: null }).input(becomes({ ocr: 'unserved', stt: null }));
  rig.held({ requires: { ops: ['task.ocr'] } }).advance(20_000);
  expect([rig.of('reject').map(({ payload }) => payload.reason), rig.state.dials]).toEqual([['busy'], 1]);
  rig.input(becomes({ ocr: null, stt: null })).advance(1_000);
  expect(rig.did('dial').at(-1)).toEqual({ kind: 'dial', generation: 2, keep: 1 });
});

it('jobs of other tasks are accepted meanwhile', () => {
  const rig = connected({ ocr: null, stt: null }).input(becomes({ ocr: 'unserved', stt: null }));
  expect(rig.held({ requires: { ops: ['task.stt'] } }).of('accept')).toHaveLength(1);
});

it("ReelBolt's gateway gets only a reconnect, a second after a task has lost its executor", () => {
  const rig = new Rig();
  rig.gatewayKind = 'reelbolt';
  rig
    .brokerUp(offering({ ocr: null }))
    .welcome()
    .answered()
    .advance(10_000)
    .mark();
  expect(rig.input(becomes({ ocr: 'unserved' })).advance(1_000).types).toEqual(['bye']);
});
