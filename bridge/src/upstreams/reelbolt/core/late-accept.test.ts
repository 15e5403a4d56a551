/** A gateway offers a job again, and then answers the late `accept` of its first epoch with a cancel. */
import { describe, expect, test } from 'vitest';
import { JOB, Rig } from './rig.test-kit.js';

function cancel(rig: Rig, reason: 'lease_lost' | 'user' | 'revoked' = 'lease_lost'): Rig {
  return rig.gateway({ type: 'cancel', jobId: JOB, payload: { reason, graceSec: 10 } });
}

const offeredAgain = (): Rig => new Rig().atReelBolt().held().assign({ leaseEpoch: 2 }, 'assign-2');
const accept = (rig: Rig): Rig => rig.input({ kind: 'brokerProbed', jobId: JOB, epoch: 2, alive: true });
const CANCELLED = [{ payload: { outcome: 'cancelled', leaseEpoch: 2 } }];

describe.each([
  ['before', () => accept(cancel(offeredAgain()))],
  ['after', () => cancel(accept(offeredAgain()))],
])('a cancel %s the second accept', (_, start) => {
  test('leaves the job running if one heartbeat confirms it', () => {
    const rig = cancel(start());
    expect(rig.of('heartbeat')).toMatchObject([{ payload: { running: [{ jobId: JOB, leaseEpoch: 2 }] } }]);
    rig.answer([{ jobId: JOB, ok: true }]);
    rig.op('op-1').sessionOpened(JOB, 2).settled('op-1', '{}', 2);
    expect(rig.of('op.response')).toMatchObject([{ payload: { ok: true, leaseEpoch: 2 } }]);
    expect(rig.of('complete')).toEqual([]);
  });

  test('stops the job if the lease is really lost', () => {
    const rig = start().op('op-1').sessionOpened(JOB, 2);
    rig.answer([{ jobId: JOB, ok: false }]);
    expect([rig.state.jobs.size, rig.did('closeSession').length]).toEqual([0, 1]);
  });

  test('leaves a later cancel of the confirmed epoch effective', () => {
    expect(cancel(start().answer([{ jobId: JOB, ok: true }])).of('complete')).toMatchObject(CANCELLED);
  });
});

test('a refused lease in the reply to a heartbeat of the first epoch does not end the second', () => {
  const rig = new Rig().atReelBolt().held().advance(15_000).held({ leaseEpoch: 2 });
  cancel(rig.answer([{ jobId: JOB, ok: false }])).answer([{ jobId: JOB, ok: true }]);
  expect(rig.state.jobs.get(JOB)).toMatchObject({ epoch: 2, ending: null });
});

test.each(['user', 'revoked'] as const)('a cancel with the reason %s needs no confirmation', (reason) => {
  expect(cancel(accept(offeredAgain()), reason).of('complete')).toMatchObject(CANCELLED);
});
