/** What the bridge must have written down before a restart, and what an earlier lease of a job may not affect. */
import { describe, expect, it } from 'vitest';
import { readAssignment, writeAssignment } from './index.js';
import { JOB, Rig, refOf, SESSION } from './rig.test-kit.js';

describe("the journal's row matches the job in memory", () => {
  const running = () => new Rig().connected().held().running('op-1');
  const used = { kind: 'sessionRefused', ref: refOf('op-1'), why: 'used', message: 'used' } as const;
  const cancel = { type: 'cancel', jobId: JOB, payload: { reason: 'user', graceSec: 10 } } as const;

  it.each<[string, () => Rig]>([
    ['accepted', () => new Rig().connected().held()],
    ['with a session', running],
    ['with a second id for its session', () => new Rig().connected().held().op('op-1').input(used)],
    ['with a renewed lease', () => running().answered().advance(20_000)],
    ['with an answer that was too large', () => running().settled('op-1').closed(1009)],
    ['cancelled', () => running().gateway(cancel)],
    ['failed', () => running().failedOp('op-1', 'session_lost')],
  ])('for a job in this state: %s', (_, play) => {
    const rig = play();
    const job = rig.state.jobs.get(JOB);
    expect(rig.records.at(-1)).toEqual({ id: JOB, validUntil: job.leaseUntil, text: writeAssignment(job) });
    expect(readAssignment(rig.records.at(-1).text).leaseUntil).toBeLessThan(job.leaseUntil);
  });
});

describe('after the job was assigned again, its earlier epoch', () => {
  const again = () => new Rig().connected().held().running('op-1').held({ leaseEpoch: 2 }).sessionGone();

  it.each([
    { kind: 'opSettled', ref: refOf('op-1'), outcome: { ok: true, resultText: '{}' }, conflict: false },
    { kind: 'opProgressed', ref: refOf('op-1'), progress: { stage: 'old' } },
    { kind: 'opRecalled', ref: refOf('op-2'), outcome: { ok: true, resultText: '{}' } },
    { kind: 'sessionOpened', ref: refOf('op-1'), dir: '/old' },
    { kind: 'sessionRefused', ref: refOf('op-1'), why: 'full', message: 'full' },
  ] as const)('changes nothing with $kind', (input) => {
    const rig = again().op('op-1').sessionOpened(JOB, 2, SESSION).op('op-2').mark();
    const before = structuredClone(rig.state.jobs.get(JOB));
    expect(before).toMatchObject({ epoch: 2, op: { opId: 'op-1' }, parked: [{}] });
    rig.input(input);
    expect([rig.types, rig.state.jobs.get(JOB)]).toEqual([[], before]);
  });

  it('cannot get the job accepted with its own probe of the broker', () => {
    const rig = new Rig().connected().assign().assign({ leaseEpoch: 2 }, 'assign-2');
    rig.input({ kind: 'brokerProbed', jobId: JOB, epoch: 1, alive: true });
    expect(rig.of('accept')).toEqual([]);
    rig.input({ kind: 'brokerProbed', jobId: JOB, epoch: 2, alive: true });
    expect(rig.of('accept')).toMatchObject([{ payload: { leaseEpoch: 2 } }]);
  });

  it.each([
    [1, { terminal: null }],
    [2, null],
  ])('does not count in a welcome (epoch %i)', (leaseEpoch, ending) => {
    const rig = again().closed();
    rig.advance(rig.redialIn).welcome([{ jobId: JOB, leaseEpoch }]);
    expect(rig.state.jobs.get(JOB)).toMatchObject({ ending });
  });
});

it('the idle time of a session counts from the end of its last op', () => {
  const rig = new Rig().connected().answered().held({ idleTimeoutSec: 20 }).running('op-1');
  rig.advance(30_000).settled('op-1').advance(34_000);
  expect(rig.state.jobs.get(JOB)?.ending).toBeNull();
  expect(rig.advance(1_000).state.jobs.get(JOB)?.ending).toMatchObject({ terminal: { code: 'timeout' } });
});

describe('a running op is answered only by its own result', () => {
  const second = () => new Rig().connected().held().running('op-1').settled('op-1').running('op-2').mark();
  const malformed = { v: 1, id: 'm', type: 'op.request', jobId: JOB, sessionId: SESSION };

  it.each<[string, (rig: Rig) => Rig]>([
    ['a late result of the op before it', (rig) => rig.settled('op-1', '{"of":1}')],
    ['a malformed request with its id', (rig) => rig.text(JSON.stringify({ ...malformed, payload: { opId: 'op-2' } }))],
  ])('not by %s', (_, disturb) => {
    const rig = disturb(second());
    expect(rig.types).toEqual([]);
    rig.settled('op-2', '{"of":2}');
    expect(rig.of('op.response').at(-1)).toMatchObject({ payload: { opId: 'op-2', ok: true } });
  });
});
