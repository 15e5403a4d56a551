import { describe, expect, it } from 'vitest';
import type { UpstreamInput } from '../../../core/upstream.js';
import { statusOf } from './index.js';
import { JOB, media, Rig } from './rig.test-kit.js';

const HELD = [{ jobId: JOB, leaseEpoch: 1 }];
const lowSpace = (bytes: number | null): UpstreamInput => ({ kind: 'spaceChanged', lowSpace: bytes });
const pause = (paused: boolean): UpstreamInput => ({ kind: 'pauseChanged', paused });
const taken = (isHostTaken: boolean): UpstreamInput => ({ kind: 'hostChanged', isHostTaken });
const back: UpstreamInput = { kind: 'brokerConnected' };
const drains = (rig: Rig) => rig.of('drain').map(({ payload }) => payload.reason);

describe('causes', () => {
  const OWN = { software: 'reelhost-gateway' };
  const payloads = (rig: Rig) => rig.of('drain').map(({ payload }) => payload);
  const byOwner = ({ now }: Rig): UpstreamInput => ({
    kind: 'pauseChanged',
    paused: true,
    details: { code: 'owner', note: 'editing', since: now - 600_000, until: now + 60_000 },
  });

  it('tells our gateway each new cause with its own age, also after a reconnect', () => {
    const rig = new Rig().brokerUp().welcome([], OWN).answered();
    rig.input(byOwner(rig)).advance(10_000).input(lowSpace(1)).advance(20_000).input(pause(false));
    rig.closed().advance(5_000).welcome([], OWN);
    expect(payloads(rig)).toEqual([
      { reason: 'paused_by_user', cause: 'owner', ageSec: 600, remainingSec: 60, note: 'editing' },
      { reason: 'disk_full', cause: 'disk_full', ageSec: 20 },
      { reason: 'disk_full', cause: 'disk_full', ageSec: 25 },
    ]);
  });

  it("keeps the owner's note from other gateways", () => {
    for (const rig of [new Rig().atReelBolt(), new Rig().brokerUp().welcome([], { software: 'other' }).answered()]) {
      rig.input(byOwner(rig)).input(lowSpace(1)).input(pause(false));
      expect(payloads(rig)).toEqual([{ reason: 'paused_by_user' }]);
    }
  });

  it("shows the operator's pause in the status, and stays connected", () => {
    const rig = new Rig().brokerUp().welcome([], OWN);
    const status = (paused: boolean) => statusOf(rig.gateway({ type: 'pause', payload: { paused } }).state, rig.now);
    expect(status(true)).toMatchObject({ state: 'connected', pausedByGateway: true, paused: false, freeSlots: 0 });
    expect(status(false)).toMatchObject({ state: 'connected', freeSlots: 1 });
    expect(status(false)).not.toHaveProperty('pausedByGateway');
    expect([payloads(rig), rig.state.dials]).toEqual([[], 1]);
  });
});

describe('a host that cannot work [RB-DRN-05]', () => {
  it.each<[string, UpstreamInput, UpstreamInput, number]>([
    ['paused_by_user', pause(true), pause(false), 0],
    ['disk_full', lowSpace(1), lowSpace(null), 0],
    ['disk_full', { kind: 'brokerWedged', isFull: true }, back, 0],
    ['broker_unavailable', { kind: 'brokerWedged', isFull: false }, back, 5_000],
    ['broker_unavailable', { kind: 'brokerLost' }, back, 5_000],
    ['host_taken', taken(true), taken(false), 5_000],
  ])('sends drain for %s, and reconnects as soon as it can', (reason, begins, ends, graceMs) => {
    const rig = new Rig().atReelBolt().answered().input(begins);
    if (graceMs > 0) expect(drains(rig.advance(graceMs - 1))).toEqual([]);
    expect(drains(rig.advance(60_000))).toEqual([reason]);
    expect(rig.of('bye')).toEqual([]);
    expect(rig.input(ends).closed(1000).mark().welcome().advance(60_000).types).not.toContain('drain');
    expect(rig.of('hello')).toHaveLength(2);
    expect(rig.of('ready').at(-1)?.payload.freeSlots).toBe(1);
  });

  it('sends drain at once if its version is too old, or if it still cannot work on a new connection', () => {
    expect(drains(new Rig().brokerUp().welcome([], { minAgentVersion: '9' }))).toEqual(['update_required']);
    const rig = new Rig().atReelBolt().input({ kind: 'brokerLost' }).closed().advance(5_000);
    expect(drains(rig.welcome())).toEqual(['broker_unavailable']);
  });

  it('sends no drain for busy slots, a short restart of the broker, or an exclusive job at our gateway', () => {
    const restart = new Rig().atReelBolt().input({ kind: 'brokerLost' }).advance(4_000).input(back);
    for (const rig of [restart, new Rig().atReelBolt().held(), new Rig().connected().input(taken(true))]) {
      expect(drains(rig.answered().advance(60_000))).toEqual([]);
      expect(rig.state.dials).toBe(1);
    }
  });

  it('does not reconnect each time that the free disk space crosses its limit', () => {
    const rig = new Rig().atReelBolt().answered();
    const swing = (low: number | null) => {
      rig.input(lowSpace(low));
      for (let second = 0; second < 3; second += 1) {
        if (rig.advance(1_000).state.link.phase === 'closing') rig.closed(1000).welcome();
      }
    };
    for (let count = 0; count < 100; count += 1) swing(count % 2 === 0 ? null : 1);
    expect(rig.state.dials).toBe(3);
    rig.input(lowSpace(null)).advance(4_000);
    expect(rig.of('bye')).toHaveLength(3);
  });

  it('waits for its executors before it reconnects after the broker is back', () => {
    const rig = new Rig().atReelBolt().input({ kind: 'brokerLost' }).advance(6_000);
    rig.input({ kind: 'runtimesChanged', runtimes: [] }).input(back).advance(2_000);
    expect(rig.of('bye')).toEqual([]);
    expect(rig.input({ kind: 'runtimesChanged', runtimes: [media()] }).of('bye')).toHaveLength(1);
  });

  it.each(['device', 'pool'] as const)('stays paused by its gateway until the gateway resumes it (%s)', (kind) => {
    const rig = new Rig({ kind }).atReelBolt().answered();
    rig.gateway({ type: 'drain', payload: { reason: 'paused_by_user' } }).advance(60_000);
    expect(rig.of('bye')).toEqual([]);
    expect(drains(rig.closed().advance(1_000).welcome())).toEqual(['paused_by_user', 'paused_by_user']);
    expect(statusOf(rig.state, rig.now)).toMatchObject({ state: 'paused', freeSlots: 0 });
    rig
      .gateway({ type: 'drain', payload: { reason: 'resumed_by_user' } })
      .closed(1000)
      .welcome();
    expect(statusOf(rig.state, rig.now)).toMatchObject({ state: 'connected', freeSlots: 1 });
  });
});

it.each([
  ['connected', 'ready'],
  ['atReelBolt', 'heartbeat'],
] as const)('free slots that were announced during an offer are announced again after it (%s)', (connect, type) => {
  const probed = { kind: 'brokerProbed', jobId: JOB, epoch: 1, alive: true } as const;
  const before = () => new Rig({ slots: 2 })[connect]().advance(14_000).assign();
  expect(before().mark().input(probed).types).toEqual(['accept']);
  const rig = before().advance(1_000).mark().input(probed);
  expect(rig.types).toEqual(['accept', type]);
  expect(rig.of(type).at(-1)?.payload.freeSlots).toBe(1);
});

describe('a handover', () => {
  const resumed = () =>
    new Rig({ slots: 2 }).connected().answered().held().running('op-1').input(pause(true)).mark().input(pause(false));

  it('serves the old connection until the new one is open, and keeps it until the welcome', () => {
    const rig = resumed();
    expect(rig.did('dial')).toEqual([{ kind: 'dial', generation: 2, keep: 1 }]);
    expect(rig.settled('op-1').sent.at(-1)).toMatchObject({ generation: 1, message: { type: 'op.response' } });
    rig.input({ kind: 'linkUpgraded', generation: 2, skewMs: 0 });
    expect(rig.sent.at(-1)).toMatchObject({ generation: 2, message: { type: 'hello', payload: { running: HELD } } });
    expect([...rig.did('destroyLink'), ...rig.did('closeLink')]).toEqual([]);
    rig.input({ kind: 'linkClosed', generation: 1, code: 4409, reason: '' }).welcome(HELD);
    expect(rig.did('destroyLink')).toMatchObject([{ generation: 1 }]);
    expect(statusOf(rig.state, rig.now)).toMatchObject({ state: 'connected', freeSlots: 1, jobs: [{ ending: false }] });
    expect(rig.state.supersededAt).toEqual([]);
  });

  it('that cannot dial leaves the job on the old connection, and is tried again with a back-off', () => {
    const rig = resumed().input({ kind: 'linkFailed', generation: 2, message: '429', rateLimitedSec: 20 });
    expect(rig.advance(19_000).did('dial')).toHaveLength(1);
    expect(rig.advance(20_000).did('dial')).toHaveLength(3);
    expect(rig.settled('op-1').sent.at(-1)).toMatchObject({ generation: 1, message: { type: 'op.response' } });
  });

  it('whose hello is refused keeps the old connection open for the next try', () => {
    const rig = resumed().input({ kind: 'linkUpgraded', generation: 2, skewMs: 0 }).closed(1011).advance(5_000);
    expect(rig.did('dial').at(-1)).toEqual({ kind: 'dial', generation: 3, keep: 1 });
    expect(rig.did('destroyLink')).toEqual([]);
  });
});
