import { SESSION_ID } from '@reelhost/protocol';
import { describe, expect, it } from 'vitest';
import { capabilitiesOf, statusOf, unofferedOf, writeAssignment } from './index.js';
import { JOB, media, Rig, refOf, SESSION } from './rig.test-kit.js';

describe('assign', () => {
  it('is accepted after the broker answered a probe, with id, epoch and token of the assign [RB-JOB-03] [RB-MSG-01]', () => {
    const rig = new Rig().connected().assign();
    expect(rig.did('probeBroker')).toHaveLength(1);
    expect(rig.of('accept')).toHaveLength(0);
    rig.input({ kind: 'brokerProbed', jobId: JOB, epoch: 1, alive: true });
    expect(rig.of('accept')).toMatchObject([
      { id: 'assign-1', jobId: JOB, payload: { leaseEpoch: 1, jobToken: 'FIXTURE.job.token' } },
    ]);
    expect(rig.records).toMatchObject([{ id: JOB, text: expect.stringContaining('"epoch":1') }]);
  });

  const reasons: [string, (rig: Rig) => void, Parameters<Rig['assign']>[0], string][] = [
    ['all slots are taken', (rig) => rig.held({ jobId: `${JOB}0` }), {}, 'busy'],
    ['the broker is away', (rig) => rig.input({ kind: 'brokerLost' }), {}, 'busy'],
    ['the broker is wedged', (rig) => rig.input({ kind: 'brokerWedged', isFull: false }), {}, 'busy'],
    ['the user paused', (rig) => rig.input({ kind: 'pauseChanged', paused: true }), {}, 'paused_by_user'],
    [
      'the bridge shuts down',
      (rig) => rig.held({ jobId: `${JOB}0` }).input({ kind: 'stopRequested', reason: 'shutdown' }),
      {},
      'shutting_down',
    ],
    [
      'the gateway drains',
      (rig) => rig.held({ jobId: `${JOB}0` }).gateway({ type: 'drain', payload: { reason: 'deploy' } }),
      {},
      'shutting_down',
    ],
    ['no executor serves the job type', () => undefined, { jobType: 'video.dream' }, 'capability_mismatch'],
    [
      'there is no container runtime',
      () => undefined,
      { jobType: 'remotion.workspace-session' },
      'no_container_runtime',
    ],
    ['the font set is older', () => undefined, { requires: { fontsetVersion: '2026.08' } }, 'capability_mismatch'],
    [
      'the image digest differs',
      () => undefined,
      { requires: { runtimeImageDigest: 'sha256:1' } },
      'capability_mismatch',
    ],
    ['the output cap is larger', () => undefined, { maxOutputBytes: 5 * 1024 ** 3 }, 'capability_mismatch'],
  ];
  it.each(reasons)('is rejected at once when %s [RB-JOB-03] [RB-CAP-02]', (_name, arrange, assign, reason) => {
    const rig = new Rig().connected();
    arrange(rig);
    rig.assign(assign, 'assign-x');
    expect(rig.of('reject').at(-1)).toMatchObject({ id: 'assign-x', jobId: JOB, payload: { reason, leaseEpoch: 1 } });
  });

  it('version pins are compared by number, not by letter', () => {
    const rig = new Rig().connected().assign({ requires: { fontsetVersion: '2026.6' } });
    expect(rig.of('reject')).toEqual([]);
  });

  it('is rejected busy within 10 s when the broker does not answer the probe', () => {
    const rig = new Rig().connected().assign().advance(9_000);
    expect(rig.of('reject')).toMatchObject([{ payload: { reason: 'busy' } }]);
    expect(rig.sent.find((one) => one.message.type === 'reject')?.at).toBeLessThan(1_000_000 + 10_000);
  });

  it('a repeated assign of the same epoch is accepted again, and the job runs once [RB-JOB-03]', () => {
    const rig = new Rig().connected().held().assign({}, 'assign-2');
    expect(rig.of('accept').map((message) => message.id)).toEqual(['assign-1', 'assign-2']);
    expect(rig.state.jobs.size).toBe(1);
  });

  it('two equal assigns in a row make one job', () => {
    const rig = new Rig()
      .connected()
      .assign()
      .assign({}, 'assign-2')
      .input({ kind: 'brokerProbed', jobId: JOB, epoch: 1, alive: true });
    expect(rig.of('accept')).toHaveLength(1);
    expect(rig.did('probeBroker')).toHaveLength(1);
  });

  it('a higher epoch replaces the job: the old work stops, and nothing is sent with the old epoch [RB-FEN-04]', () => {
    const rig = new Rig({ slots: 2 }).connected().held().running('op-1').mark();
    rig.held({ leaseEpoch: 2 });
    expect(rig.did('closeSession')).toMatchObject([{ localId: SESSION }]);
    rig.settled('op-1').advance(20_000);
    expect(rig.of('op.response')).toEqual([]);
    expect(rig.of('accept').at(-1)?.payload.leaseEpoch).toBe(2);
    expect(rig.of('heartbeat').at(-1)?.payload.running).toEqual([{ jobId: JOB, leaseEpoch: 2 }]);
  });

  it('the new assignment gets the only slot while the old work still stops [RB-FEN-04]', () => {
    const rig = new Rig({ slots: 1 }).connected().held().running('op-1').mark().held({ leaseEpoch: 2 });
    expect(rig.of('reject')).toEqual([]);
    expect(rig.of('accept').at(-1)?.payload.leaseEpoch).toBe(2);
    rig.assign({ jobId: '00000000-0000-4000-8000-00000000000c' }, 'assign-other');
    expect(rig.of('reject')).toMatchObject([{ payload: { reason: 'busy' } }]);
  });

  it('any session id and time limit of the protocol are converted into ones that the broker accepts', () => {
    const sessionId = `ses:${'x'.repeat(124)}`;
    const rig = new Rig().connected().held({ timeoutSec: 1e9 }).op('op-1', 'ffmpeg', { sessionId, timeoutSec: 1e9 });
    const [first] = rig.did('openSession');
    const ref = { jobId: JOB, epoch: 1, localId: first?.ref.localId ?? '' };
    rig.input({ kind: 'sessionRefused', ref, why: 'used', message: '' });
    const ids = rig.did('openSession').map((effect) => effect.ref.localId);
    expect(new Set(ids).size).toBe(2);
    for (const id of ids) expect(id).toMatch(SESSION_ID);
    rig.sessionOpened(JOB, 1, ids[1]);
    expect(rig.did('enqueueOp')[0]?.timeoutMs).toBeLessThanOrEqual(86_400_000);
    expect(rig.of('op.response')).toEqual([]);
  });

  it.each(['op 1', 'Öp-☃-😀', 'a/b\\"c', '\u0000'])(
    'an op with any opId runs, and the answer repeats the opId: %j',
    (opId) => {
      const rig = new Rig().connected().held().running(opId).settled(opId);
      expect(rig.of('op.response')).toMatchObject([{ payload: { opId, ok: true } }]);
    },
  );

  it('an assign is not answered if the computer slept through its ten seconds [RB-JOB-03]', () => {
    const rig = new Rig().connected().assign().mark().sleep(12_000);
    rig.input({ kind: 'brokerProbed', jobId: JOB, epoch: 1, alive: true });
    expect(rig.of('accept')).toEqual([]);
    expect(rig.of('reject')).toEqual([]);
    expect(rig.state.jobs.size + rig.state.offers.size).toBe(0);
  });

  it('an assign right after complete waits until the slot is clean [RB-JOB-03]', () => {
    const rig = new Rig().connected().held().running('c', 'close').settled('c', '{}').mark();
    const next = '00000000-0000-4000-8000-00000000000c';
    rig.held({ jobId: next }).advance(500);
    expect(rig.types).toEqual([]);
    rig.sessionGone();
    expect(rig.of('accept').at(-1)).toMatchObject({ jobId: next });
    expect(rig.of('reject')).toEqual([]);
  });

  it('an assign is rejected as busy within 10 s if the slot is not clean by then [RB-JOB-03]', () => {
    const rig = new Rig().connected().held().running('c', 'close').settled('c', '{}').mark();
    rig.held({ jobId: '00000000-0000-4000-8000-00000000000c' }).advance(9_000);
    expect(rig.of('reject')).toMatchObject([{ payload: { reason: 'busy' } }]);
    rig.sessionGone();
    expect(rig.types).toEqual(['reject', 'ready', 'ready']);
  });

  it('an assign with a lower epoch than the held job changes nothing', () => {
    const rig = new Rig().connected().held({ leaseEpoch: 5 }).mark().assign({ leaseEpoch: 4 });
    expect(rig.types).toEqual([]);
  });

  it('a slot is free only when its work has stopped [RB-MSG-04]', () => {
    const rig = new Rig({ slots: 2 }).connected();
    expect(rig.of('ready').map((message) => message.payload.freeSlots)).toEqual([2]);
    rig.held().running('op-1');
    rig.gateway({ type: 'cancel', jobId: JOB, payload: { reason: 'user', graceSec: 10 } });
    rig.advance(9_600);
    expect(rig.of('complete')).toHaveLength(1);
    expect(rig.of('ready')).toHaveLength(1);
    rig.sessionGone();
    expect(rig.of('ready').map((message) => message.payload.freeSlots)).toEqual([2, 2]);
  });

  it('a host without executors connects and announces no slot', () => {
    const rig = new Rig().input({ kind: 'brokerConnected' }).advance(3_100).welcome();
    expect(rig.of('ready').at(-1)?.payload.freeSlots).toBe(0);
  });

  it('a runner that is too old rejects jobs with capability_mismatch [RB-VER-03]', () => {
    const rig = new Rig().brokerUp().welcome([], { minAgentVersion: '0.2' });
    expect(rig.of('ready').at(-1)?.payload.freeSlots).toBe(0);
    rig.assign();
    expect(rig.of('reject').at(-1)?.payload.reason).toBe('capability_mismatch');
    const { state, reason } = statusOf(rig.state, rig.now);
    expect(state).toBe('update_required');
    expect(reason).toMatch(/at least version 0\.2, this is 0\.1/);
  });

  it('changed capabilities cause a short reconnect, or a handover while a job is held [RB-CAP-04]', () => {
    const changed = (rig: Rig) =>
      rig
        .mark()
        .input({ kind: 'runtimesChanged', runtimes: [media('8.0')] })
        .advance(4_000);
    expect(changed(new Rig().connected()).types).toEqual(['bye']);
    const rig = changed(new Rig().connected().held()).welcome([{ jobId: JOB, leaseEpoch: 1 }]);
    expect(rig.of('bye')).toEqual([]);
    expect(rig.of('hello').at(-1)?.payload).toMatchObject({
      capabilities: { ffmpegVersion: '8.0' },
      running: [{ jobId: JOB }],
    });
  });
});

describe('capabilities', () => {
  const plain = { tasks: { 'reelbolt.video.compile.v1': {} } };
  it('an executor that declares no output limit can serve a job that has one', () => {
    const rig = new Rig()
      .brokerUp([plain])
      .welcome()
      .held({ maxOutputBytes: 5 * 1024 ** 3 });
    expect(rig.of('accept')).toHaveLength(1);
  });

  it('the lowest declared output limit is announced', () => {
    const limited = { tasks: { 'reelbolt.video.compile.v1': { attributes: { maxOutputBytes: 1_000 } } } };
    expect(capabilitiesOf([plain, limited]).maxOutputBytes).toBe(1_000);
    expect(capabilitiesOf([]).maxOutputBytes).toBe(0);
    const gpu = (...names: unknown[]) => ({
      tasks: { 'reelbolt.video.compile.v1': { attributes: { hardwareEncoders: names } } },
    });
    const both = [gpu('h264_nvenc', 'av1_nvenc', '../x', 7), gpu('hevc_nvenc', 'h264_nvenc')];
    expect(capabilitiesOf(both).hardwareEncoders).toEqual(['h264_nvenc']);
    expect(capabilitiesOf([...both, plain])).not.toHaveProperty('hardwareEncoders');
  });

  it('an executor that only adds an op neither offers the job type nor lowers a limit', () => {
    const waveform = {
      tasks: { 'reelbolt.video.compile.v1': { attributes: { maxOutputBytes: 1 }, ops: ['waveform'] } },
    };
    expect(capabilitiesOf([waveform]).jobTypes).toEqual([]);
    expect(capabilitiesOf([plain, waveform])).toEqual({ ...capabilitiesOf([plain]), ops: ['waveform'] });
  });

  it('a job type that the document does not have is announced only where the operator names it', () => {
    const tasks = {
      'reelbolt.audio.waveform.v1': {},
      'reelbolt.remotion.workspace-session.v1': { attributes: { container: 'none' } },
      'reelbolt.audio.pitch.v1': { ops: ['tune', 'mark'] },
      'acme.loudness.v1': {},
    };
    const strict = capabilitiesOf([plain, { tasks }]);
    expect(strict.jobTypes).toEqual(['video.compile']);
    const named = capabilitiesOf([plain, { tasks }], ['audio.waveform', 'audio.absent']);
    expect(named.jobTypes).toEqual(['audio.waveform', 'video.compile']);
    expect(unofferedOf([plain, { tasks }], strict)).toEqual([
      { task: 'reelbolt.audio.waveform.v1', reason: expect.stringContaining('add "audio.waveform" to job_types') },
      { task: 'reelbolt.remotion.workspace-session.v1', reason: 'needs a container runtime' },
      { task: 'reelbolt.audio.pitch.v1', reason: 'adds the ops tune, mark to the sessions of others' },
      { task: 'acme.loudness.v1', reason: expect.stringContaining('for local clients') },
    ]);
    expect(unofferedOf([plain, { tasks }], named)).toHaveLength(3);
  });
});

describe('ops', () => {
  it('the first op opens its session, then it is enqueued with its arguments as text', () => {
    const rig = new Rig().connected().held().mark();
    rig.op('op-1', 'stage', { args: { url: 'https://o.invalid/k?sig=1', path: 'in.mp4', maxBytes: 10 } });
    expect(rig.did('openSession')).toMatchObject([{ ref: { localId: SESSION }, task: 'reelbolt.video.compile.v1' }]);
    rig.sessionOpened();
    const [enqueue] = rig.did('enqueueOp');
    expect(enqueue).toMatchObject({
      task: 'reelbolt.video.compile.v1',
      ref: refOf('op-1'),
      timeoutMs: 60_000,
      secrets: { s0: 'https://o.invalid/k?sig=1' },
    });
    expect(JSON.parse(enqueue?.argsText ?? '')).toEqual({
      op: 'stage',
      args: { url: 'reelhost-secret:s0', path: 'in.mp4', maxBytes: 10 },
      opId: 'op-1',
      jobId: JOB,
      session: {
        id: SESSION,
        dir: `/sessions/${SESSION}`,
        spec: { executionId: 'e', stepId: 's', mode: 'Reencode' },
        limits: { maxOutputBytes: 1_000, idleTimeoutSec: 1_800 },
      },
    });
  });

  it('the result travels byte for byte, with epoch, token and session [RB-MSG-02]', () => {
    const rig = new Rig().connected().held().running('op-1').settled('op-1', '{"z":1.0,"a":1180591620717411303424}');
    expect(rig.of('op.response')).toMatchObject([
      {
        sessionId: SESSION,
        resultText: '{"z":1.0,"a":1180591620717411303424}',
        payload: { ok: true, opId: 'op-1', leaseEpoch: 1 },
      },
    ]);
  });

  it('a second op gets op_in_flight; a repeat of the running op waits for the same answer [RB-SES-05] [RB-IDM-03]', () => {
    const rig = new Rig().connected().held().running('op-1').op('op-2').recalled('op-2', null).op('op-1');
    expect(rig.of('op.response')).toMatchObject([
      { payload: { opId: 'op-2', ok: false, error: { code: 'op_in_flight' } } },
    ]);
    rig.settled('op-1');
    expect(rig.of('op.response')).toHaveLength(2);
    expect(rig.did('enqueueOp')).toHaveLength(1);
  });

  it('an earlier op is answered from the journal while another one runs [RB-IDM-03]', () => {
    const rig = new Rig().connected().held().running('op-1').settled('op-1', '{"n":1}').running('op-2').op('op-1');
    expect(rig.did('recallOp')).toMatchObject([{ ref: { localId: SESSION, opId: 'op-1' } }]);
    rig.recalled('op-1', { ok: true, resultText: '{"n":1}' });
    expect(rig.of('op.response').at(-1)).toMatchObject({ resultText: '{"n":1}', payload: { opId: 'op-1', ok: true } });
    rig.settled('op-2');
    expect(rig.of('op.response').at(-1)).toMatchObject({ payload: { opId: 'op-2', ok: true } });
    expect(rig.did('enqueueOp').map(({ ref }) => ref.opId)).toEqual(['op-1', 'op-2']);
  });

  it('the next op is not refused while the broker looks up a repeated one [RB-IDM-03] [RB-SES-05]', () => {
    const rig = new Rig().connected().held().running('op-1').settled('op-1').op('op-1').op('op-2');
    expect(rig.did('recallOp')).toMatchObject([{ ref: { opId: 'op-2' } }]);
    rig.settled('op-1').recalled('op-2', null);
    expect(rig.did('enqueueOp').map(({ ref }) => ref.opId)).toEqual(['op-1', 'op-1', 'op-2']);
    rig.settled('op-2');
    expect(rig.of('op.response').map(({ payload }) => [payload.opId, payload.ok])).toEqual([
      ['op-1', true],
      ['op-1', true],
      ['op-2', true],
    ]);
  });

  it('after a restart the bridge reopens the session, then answers a repeated op and the next one', () => {
    const rig = new Rig().connected().held().running('op-1').settled('op-1').reborn();
    rig.brokerUp().welcome([{ jobId: JOB, leaseEpoch: 1 }]);
    rig.op('op-1').op('op-2');
    expect(rig.did('recallOp')).toEqual([]);
    rig.sessionOpened();
    expect(rig.did('recallOp')).toMatchObject([{ ref: { opId: 'op-2' } }]);
    rig.settled('op-1').recalled('op-2', null).settled('op-2');
    expect(rig.of('op.response').map(({ payload }) => payload.ok)).toEqual([true, true]);
  });

  it('many ops beside a running one cause at most 256 lookups at the broker', () => {
    const rig = new Rig().connected().held().running('op-1').mark();
    for (let at = 0; at < 300; at += 1) rig.op(`crowd-${at}`);
    expect(rig.did('recallOp')).toHaveLength(256);
    expect(rig.of('op.response')).toHaveLength(44);
    expect(new Set(rig.of('op.response').map(({ payload }) => !payload.ok && payload.error.code))).toEqual(
      new Set(['op_in_flight']),
    );
  });

  it('an op with more URLs than a job can keep secret fails, and no URL is stored', () => {
    const manifest = Array.from({ length: 16_385 }, () => ({ url: 'https://o.invalid/k?sig=1' }));
    const rig = new Rig().connected().held().op('op-1', 'hydrate', { args: { manifest } });
    expect(rig.did('openSession')).toEqual([]);
    expect(rig.of('op.response')).toMatchObject([{ payload: { error: { code: 'invalid_request' } } }]);
  });

  it('a repeated op goes to the broker, which answers from its journal [RB-IDM-03]', () => {
    const rig = new Rig().connected().held().running('op-1').settled('op-1').op('op-1');
    expect(rig.did('enqueueOp').map(({ ref }) => ref.opId)).toEqual(['op-1', 'op-1']);
    rig.settled('op-1');
    expect(rig.of('op.response')).toHaveLength(2);
  });

  it.each([
    ['job_expired', 'op_expired'],
    ['session_busy', 'op_in_flight'],
    ['result_too_large', 'output_too_large'],
    ['unsupported_op', 'unsupported_op'],
    ['executor_lost', 'executor_lost'],
    ['a_code_of_tomorrow', 'a_code_of_tomorrow'],
  ])('the local error %s is the remote error %s [RB-ERR-02]', (local, remote) => {
    const rig = new Rig().connected().held().running('op-1').failedOp('op-1', local);
    expect(rig.of('op.response')).toMatchObject([{ payload: { ok: false, error: { code: remote } } }]);
  });

  it.each([
    ['read', 'file_too_large'],
    ['readFile', 'file_too_large'],
    ['ffprobe', 'output_too_large'],
  ])('an answer of %s that does not fit is %s, and the connection stays [RB-ENV-02]', (op, code) => {
    const rig = new Rig()
      .connected()
      .held()
      .running('op-1', op)
      .settled('op-1', JSON.stringify({ content: 'ü'.repeat(2_097_152) }));
    const error = { code, retryable: false, message: expect.stringMatching(/4194\d{3} bytes, .* limit is 4194304/) };
    expect(rig.of('op.response')).toMatchObject([{ payload: { ok: false, error } }]);
    expect(rig.state.link.phase).toBe('open');
  });

  it('a smaller payload limit in the welcome is obeyed', () => {
    const rig = new Rig()
      .brokerUp()
      .welcome([], { maxInlineBytes: 10_000 })
      .held()
      .running('op-1')
      .settled('op-1', `{"x":"${'y'.repeat(20_000)}"}`);
    expect(rig.of('op.response')).toMatchObject([{ payload: { ok: false, error: { code: 'output_too_large' } } }]);
  });

  it('the smallest of three time limits counts: that of the op, its arguments or the job', () => {
    const rig = new Rig().connected().held({ timeoutSec: 50 });
    rig
      .op('op-1', 'ffmpeg', { args: { timeoutSec: 7 }, timeoutSec: 60 })
      .sessionOpened()
      .settled('op-1');
    rig.op('op-2', 'ffmpeg', { timeoutSec: 60 }).settled('op-2').op('op-3', 'ffmpeg', { timeoutSec: 9 });
    expect(rig.did('enqueueOp').map((effect) => effect.timeoutMs)).toEqual([7_000, 50_000, 9_000]);
  });

  it('if the broker does not settle an op, the bridge answers timeout shortly after its limit', () => {
    const rig = new Rig().connected().held().running('op-1', 'ffmpeg', { timeoutSec: 10 });
    for (let beat = 0; beat < 3; beat += 1) rig.advance(10_000).answer();
    expect(rig.of('op.response')).toMatchObject([{ payload: { ok: false, error: { code: 'timeout' } } }]);
    expect(rig.did('cancelOp')).toHaveLength(1);
  });

  it('close is answered, then the job completes and the local session closes [RB-SES-09] [RB-JOB-08]', () => {
    const rig = new Rig().connected().held().running('c', 'close').mark().settled('c', '{}');
    expect(rig.types).toEqual(['op.response', 'complete']);
    expect(rig.of('complete')).toMatchObject([{ payload: { outcome: 'succeeded', leaseEpoch: 1 } }]);
    expect(rig.did('closeSession')).toHaveLength(1);
  });

  it('close succeeds even if the executor is gone', () => {
    const rig = new Rig().connected().held().running('c', 'close').failedOp('c', 'executor_lost', true);
    expect(rig.of('op.response')).toMatchObject([{ payload: { ok: true } }]);
    expect(rig.of('complete')).toHaveLength(1);
  });

  it('a lost workspace ends the job: op_expired for the op, fail of class runner for the job [RB-ERR-01] [RB-ERR-04]', () => {
    const rig = new Rig().connected().held().running('op-1').failedOp('op-1', 'session_lost', true).sessionGone();
    expect(rig.of('op.response')).toMatchObject([{ payload: { error: { code: 'op_expired' } } }]);
    expect(rig.of('fail')).toMatchObject([{ payload: { class: 'runner', code: 'session_lost', retryable: true } }]);
  });

  it('the session gets another local id if an earlier epoch has used the first one', () => {
    const rig = new Rig().connected().held().op('op-1').mark();
    rig.input({ kind: 'sessionRefused', ref: { jobId: JOB, epoch: 1, localId: SESSION }, why: 'used', message: '' });
    expect(rig.did('openSession')).toMatchObject([{ ref: { localId: `${SESSION}.e1` } }]);
    rig.sessionOpened(JOB, 1, `${SESSION}.e1`).settled('op-1');
    expect(rig.of('op.response')).toMatchObject([{ sessionId: SESSION, payload: { ok: true } }]);
  });

  it('after a restart of the broker every unsettled op is enqueued again, secrets included', () => {
    const rig = new Rig()
      .connected()
      .held()
      .running('op-1', 'stage', { args: { url: 'https://o.invalid/k?sig=1' } })
      .mark();
    rig.input({ kind: 'brokerLost' }).brokerUp();
    expect(rig.did('enqueueOp')).toMatchObject([{ ref: refOf('op-1'), secrets: { s0: 'https://o.invalid/k?sig=1' } }]);
  });

  it('a full disk of the broker fails the op as disk_full, and no new job is taken until there is space', () => {
    const rig = new Rig({ slots: 2 }).connected().held().op('op-1').mark();
    rig.input({ kind: 'brokerWedged', isFull: true });
    expect(rig.of('ready').at(-1)?.payload.freeSlots).toBe(0);
    rig.input({
      kind: 'sessionRefused',
      ref: { jobId: JOB, epoch: 1, localId: SESSION },
      why: 'full',
      message: 'full',
    });
    expect(rig.of('op.response')).toMatchObject([{ payload: { error: { code: 'disk_full', retryable: true } } }]);
    rig.assign({ jobId: `${JOB}1` }, 'assign-9');
    expect(rig.of('reject')).toMatchObject([{ id: 'assign-9', payload: { reason: 'busy' } }]);
    rig
      .brokerUp()
      .welcome([{ jobId: JOB, leaseEpoch: 1 }])
      .op('op-2')
      .sessionOpened()
      .settled('op-2');
    expect(rig.of('ready').at(-1)?.payload.freeSlots).toBe(1);
    expect(rig.of('op.response').at(-1)?.payload).toMatchObject({ opId: 'op-2', ok: true });
  });

  it('with too little disk space new jobs are rejected with the number of bytes, and held jobs continue', () => {
    const rig = new Rig({ slots: 2 }).connected().held().running('op-1').mark();
    rig.input({ kind: 'spaceChanged', lowSpace: 1_234 });
    expect(rig.of('ready').at(-1)?.payload.freeSlots).toBe(0);
    expect(statusOf(rig.state, rig.now)).toMatchObject({ state: 'disk_low', healthy: false, freeSlots: 0 });
    rig.assign({ jobId: `${JOB}1` }, 'assign-9');
    expect(rig.of('reject')).toMatchObject([
      { id: 'assign-9', payload: { reason: 'busy', message: expect.stringContaining('1234 bytes') } },
    ]);
    rig
      .settled('op-1')
      .input({ kind: 'spaceChanged', lowSpace: null })
      .welcome([{ jobId: JOB, leaseEpoch: 1 }]);
    expect(rig.of('op.response')).toMatchObject([{ payload: { ok: true } }]);
    expect(rig.of('ready').at(-1)?.payload.freeSlots).toBe(1);
  });

  it('while another job needs the whole host, new jobs are rejected and held jobs continue', () => {
    const rig = new Rig({ slots: 2 }).connected().held().running('op-1').mark();
    rig.input({ kind: 'hostChanged', isHostTaken: true });
    expect(statusOf(rig.state, rig.now)).toMatchObject({ healthy: true, freeSlots: 0 });
    rig.assign({ jobId: `${JOB}1` }, 'assign-9');
    expect(rig.of('reject')).toMatchObject([{ id: 'assign-9', payload: { reason: 'busy' } }]);
    rig.input({ kind: 'hostChanged', isHostTaken: false }).settled('op-1');
    expect(rig.of('op.response')).toMatchObject([{ payload: { ok: true } }]);
    expect(rig.of('ready').at(-1)?.payload.freeSlots).toBe(1);
  });

  it('an op of a job that is not held is not run', () => {
    const rig = new Rig().connected().op('op-1');
    expect(rig.did('openSession')).toEqual([]);
    expect(rig.of('op.response')).toEqual([]);
  });

  it('an op of a second session of the same job is refused', () => {
    const rig = new Rig()
      .connected()
      .held()
      .running('op-1')
      .settled('op-1')
      .op('op-2', 'stat', { sessionId: `${SESSION}2` });
    expect(rig.of('op.response').at(-1)?.payload).toMatchObject({
      opId: 'op-2',
      ok: false,
      error: { code: 'op_expired' },
    });
  });

  it('only the latest progress is sent, at most four times a second, the last one right before the answer', () => {
    const rig = new Rig().connected().held().running('op-1').mark();
    for (let at = 0; at < 1_000; at += 10) {
      rig.input({
        kind: 'opProgressed',
        ref: refOf('op-1'),
        progress: { stage: 'ffmpeg', percent: at / 10 },
      });
      rig.advance(10);
    }
    rig.settled('op-1').advance(1_000);
    const progress = rig.of('progress');
    expect(progress.length).toBeLessThanOrEqual(6);
    expect(progress.length).toBeGreaterThanOrEqual(5);
    expect(progress.at(-1)?.payload.percent).toBe(99);
    expect(rig.types.slice(-2)).toEqual(['progress', 'op.response']);
  });

  it('a full socket gets no progress, but still the answer', () => {
    const rig = new Rig()
      .connected()
      .held()
      .running('op-1')
      .input({ kind: 'linkPressed', generation: 1, hasBackpressure: true })
      .mark();
    for (let at = 0; at < 10_000; at += 1) {
      rig.input({ kind: 'opProgressed', ref: refOf('op-1'), progress: { stage: 'x', percent: 1 } });
    }
    rig.advance(2_000).settled('op-1');
    expect(rig.types).toEqual(['op.response']);
  });

  it('a long op does not count as idle time after a restart of the bridge', () => {
    const before = new Rig().connected().held({ idleTimeoutSec: 20 }).running('op-1').state.jobs.get(JOB);
    if (before === undefined) throw new Error('no job');
    const job = { ...before, op: null, acceptedAt: 400_000, lastOpAt: 500_000, leaseUntil: 1_040_000 };
    const rig = new Rig({}, [writeAssignment(job)]).brokerUp().welcome([{ jobId: JOB, leaseEpoch: 1 }]);
    expect(rig.of('fail')).toEqual([]);
    rig.op('op-1').sessionOpened().settled('op-1');
    expect(rig.of('op.response')).toMatchObject([{ payload: { opId: 'op-1', ok: true } }]);
  });

  it('a session over its age or idle limit ends, but the gateway has time to do it first [RB-SES-02] [RB-SES-03]', () => {
    const idle = new Rig().connected().held({ idleTimeoutSec: 20 }).running('op-1').settled('op-1').mark();
    for (let beat = 0; beat < 4; beat += 1) idle.advance(10_000).answer();
    idle.sessionGone();
    expect(idle.of('fail')).toMatchObject([{ payload: { class: 'runner', code: 'timeout', retryable: false } }]);
    const old = new Rig().connected().held({ timeoutSec: 20 }).running('op-1', 'ffmpeg', { timeoutSec: 60 }).mark();
    for (let beat = 0; beat < 4; beat += 1) old.advance(10_000).answer();
    old.sessionGone();
    expect(old.of('fail')).toHaveLength(1);
  });

  const request = (payload: object, ids: object = { jobId: JOB, sessionId: SESSION }): string =>
    JSON.stringify({ v: 1, type: 'op.request', id: 'x', ...ids, payload });
  const long = 'o'.repeat(300);
  it.each([
    ['arguments that are no object', request({ opId: 'op-2', op: 'stat', args: 7 }), 'op-2'],
    ['an opId of 300 characters', request({ opId: long, op: 'stat', args: {} }), long],
    ['half a surrogate pair in its opId', request({ opId: 'a\ud800', op: 'stat', args: {} }), 'a\ud800'],
    ['no usable session id', request({ opId: 'op-2', op: 'stat' }, { jobId: JOB, sessionId: '../x' }), 'op-2'],
    ['no session id', request({ opId: 'op-2', op: 'stat' }, { jobId: JOB }), 'op-2'],
  ])('a request with %s, which names its job and op, is answered instead of timing out', (_name, text, opId) => {
    for (const rig of [new Rig().connected().held(), new Rig().connected().held().running('op-1').settled('op-1')]) {
      rig.text(text);
      expect(rig.of('op.response').at(-1)).toMatchObject({ payload: { opId, error: { code: 'invalid_request' } } });
    }
  });
});
