import { describe, expect, it } from 'vitest';
import { statusOf } from './index.js';
import { JOB, media, Rig, refOf } from './rig.test-kit.js';

const close = (rig: Rig): Rig => rig.running('c', 'close').mark().settled('c', '{}');
const probed = { kind: 'brokerProbed', jobId: JOB, epoch: 1, alive: true } as const;

const assign = (payload = '') =>
  `{"v":1,"type":"assign","id":"a","jobId":"${JOB}","payload":{"jobType":"video.compile","leaseEpoch":1,"jobToken":"t","attempt":1,"timeoutSec":3600,"limits":{"maxOutputBytes":4294967296,"idleTimeoutSec":1800},"requires":{},"spec":{},"orgId":"o"${payload}}}`;

describe('after the answer to close [RB-JOB-08]', () => {
  it("ReelBolt's gateway gets complete only after 6 s, and a heartbeat frees the slot at once", () => {
    const rig = close(new Rig().atReelBolt().answered().held()).sessionGone();
    expect(rig.types).toEqual(['op.response', 'heartbeat']);
    expect(rig.of('heartbeat').at(-1)?.payload).toEqual({ freeSlots: 1, running: [] });
    expect(rig.advance(5_500).of('complete')).toEqual([]);
    expect(rig.advance(500).of('complete')).toHaveLength(1);
    expect(rig.advance(15_000).state.jobs.size).toBe(0);
  });

  it.each([
    ['reelhost-gateway', ['op.response', 'complete']],
    ['other', ['op.response']],
    [undefined, ['op.response']],
  ])('only welcome.software tells our gateway from others: %s', (software, types) => {
    const rig = new Rig().brokerUp().welcome([], { software, serverTime: '2026-12-25T21:20:00.000Z' });
    expect(close(rig.text(assign()).input(probed)).types).toEqual(types);
  });

  it('a lost answer is repeated without complete', () => {
    const rig = close(new Rig().atReelBolt().held()).sessionGone().closed().advance(1_000);
    rig
      .welcome([{ jobId: JOB, leaseEpoch: 1 }])
      .op('c', 'close')
      .advance(5_000);
    expect(rig.of('op.response')).toHaveLength(2);
    expect(rig.of('complete')).toEqual([]);
  });

  it('a bridge that stops sends bye without waiting to send complete', () => {
    const rig = new Rig().atReelBolt().answered().held().input({ kind: 'stopRequested', reason: 'shutdown' });
    expect(close(rig).sessionGone().types).toEqual(['op.response', 'heartbeat', 'bye']);
  });
});

it('progress is a whole number, and 100 only at the end [RB-ENV-08]', () => {
  const rig = new Rig().atReelBolt().held().running('op-1');
  rig.input({ kind: 'opProgressed', ref: refOf('op-1'), progress: { stage: 's', percent: 99.7 } });
  expect(rig.of('progress')).toMatchObject([{ payload: { percent: 99 } }]);
});

it.each([
  ['n7.1', '7.1'],
  ['N-47683-g0e8eb07', 'N-47683-g0e8eb07'],
])('ffmpeg %s is announced as %s', (version, announced) => {
  const rig = new Rig().brokerUp([media(version)]).welcome();
  expect(rig.of('hello')[0]?.payload.capabilities.ffmpegVersion).toBe(announced);
});

it('status shows the names of a job as printable text, also after a restart, and wrong ones cost no job', () => {
  const shown = (display: unknown) => {
    const { state, now } = new Rig()
      .brokerUp()
      .welcome()
      .text(assign(`,"display":${JSON.stringify(display)}`))
      .input(probed)
      .reborn();
    return statusOf(state, now).jobs.map((job) => job.display);
  };
  expect(shown({ projectName: 'Café\u001b[2J\n', workflowName: 'w'.repeat(9_000), workspaceName: 7 })).toEqual([
    { projectName: 'Café\ufffd[2J\ufffd', workflowName: 'w'.repeat(200) },
  ]);
  expect(shown('text')).toEqual([undefined]);
});

it.each([
  [undefined, { org: 'o' }],
  [
    { jobName: 'Podcast\n12', projectName: 'p' },
    { name: 'Podcast\ufffd12', org: 'o' },
  ],
  [
    { workspaceName: 'Acme', projectName: 'p', workflowName: 'w'.repeat(300) },
    { name: `p · ${'w'.repeat(196)}`, org: 'Acme' },
  ],
])('the session carries the names of its job, also after a restart: %#', (display, names) => {
  const rig = new Rig()
    .brokerUp()
    .welcome()
    .text(assign(`,"display":${JSON.stringify(display ?? null)}`))
    .input(probed)
    .op('op-1');
  expect(rig.did('openSession')[0].names).toEqual(names);
  const { state, now } = rig.reborn();
  expect(statusOf(state, now).jobs).toMatchObject([names]);
});

it('status quotes a close reason as printable text, and guesses the cause only if none is given', () => {
  const reasonAfter = (code: number, reason: string) => {
    const { state, now } = new Rig().connected().closed(code, reason);
    return statusOf(state, now).reason;
  };
  expect(reasonAfter(4401, 'not\u202e enrolled')).toMatch(/FIXTURE: it says "not\ufffd enrolled"$/);
  expect(reasonAfter(4401, 'unauthenticated')).toMatch(/revoked there/);
  expect(reasonAfter(4400, 'no slots')).toContain('"no slots"');
});
