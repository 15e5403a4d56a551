import { expect, it } from 'vitest';
import { media, Rig, refOf } from './rig.test-kit.js';

const held = () => new Rig().connected().answered().held();
const withdrawn = { kind: 'runtimesChanged', runtimes: [] } as const;
const failures = (rig: Rig) => rig.of('fail').map(({ payload }) => payload);

it('a job whose executor is unavailable for 30 s fails as the fault of the runner', () => {
  for (const rig of [held(), held().running('op-1')]) {
    expect(failures(rig.input(withdrawn).advance(29_000))).toEqual([]);
    expect(failures(rig.advance(4_000))).toMatchObject([
      { class: 'runner', code: 'executor_unavailable', retryable: true },
    ]);
  }
});

it('an executor that returns, or still reports progress, keeps the job', () => {
  const rig = held().running('op-1').input(withdrawn).advance(25_000);
  rig
    .input({ kind: 'runtimesChanged', runtimes: [media()] })
    .input(withdrawn)
    .advance(25_000);
  rig.input({ kind: 'opProgressed', ref: refOf('op-1'), progress: { stage: 'ffmpeg' } });
  expect(failures(rig.advance(25_000))).toEqual([]);
});

it('finished work succeeds although no executor serves its close', () => {
  const rig = held().input(withdrawn).running('op-1', 'close').advance(33_000);
  expect(rig.of('complete')).toMatchObject([{ payload: { outcome: 'succeeded' } }]);
});

it('a job waits two minutes for a lost broker, and 30 s more for its executors', () => {
  const away = () => held().running('op-1').input({ kind: 'brokerLost' }).advance(115_000);
  expect(failures(away().brokerUp([]).advance(25_000))).toEqual([]);
  expect(failures(away().advance(10_000))).toMatchObject([{ code: 'broker_unavailable' }]);
});

it('a job waits ten minutes for a wedged broker, and two for one whose disk is full', () => {
  for (const [isFull, limitMs] of [
    [false, 600_000],
    [true, 120_000],
  ]) {
    const rig = held().input({ kind: 'brokerWedged', isFull });
    expect(failures(rig.advance(limitMs - 5_000))).toEqual([]);
    expect(failures(rig.advance(10_000))).toMatchObject([{ code: 'broker_unavailable' }]);
  }
});

it('a job waits another two minutes for the successor of a wedged broker', () => {
  const rig = held().input({ kind: 'brokerWedged', isFull: false }).advance(180_000);
  expect(failures(rig.input({ kind: 'brokerLost' }).advance(115_000))).toEqual([]);
  expect(failures(rig.advance(10_000))).toMatchObject([{ code: 'broker_unavailable' }]);
});

it('with a cloned key the back-off grows, hello counts the take-overs, and the third ends the dialling', () => {
  const rig = new Rig().connected().answered().closed(4409);
  rig.advance(rig.redialIn).welcome().advance(90_000).closed(4409);
  expect(rig.redialIn).toBeGreaterThanOrEqual(420_000);
  rig.advance(rig.redialIn).welcome().advance(480_000).closed(4409);
  expect(rig.of('hello').map(({ payload }) => payload.superseded)).toEqual([undefined, 1, 2]);
  expect(rig.state.link.phase).toBe('halted');
});

it('hello lists the capabilities that all executors share, added ops and labels, within a size limit', () => {
  const serving = (task: object) => ({ tasks: { 'reelbolt.video.compile.v1': task } });
  const filters = Array.from({ length: 3_000 }, (_, at) => `filter${at}`);
  const rig = new Rig({ labels: ['site=berlin'] }).brokerUp([
    serving({ attributes: { encoders: ['libvpx-vp9', 'libx265', 7], filters, ops: ['ffmpeg', 'list'] } }),
    serving({ attributes: { encoders: ['libvpx-vp9', 7], filters, ops: ['ffmpeg'] } }),
    serving({ ops: ['lines'] }),
  ]);
  const capabilities = rig.welcome().of('hello')[0]?.payload.capabilities;
  expect(capabilities).toMatchObject({ encoders: ['libvpx-vp9'], ops: ['ffmpeg', 'lines'], labels: ['site=berlin'] });
  expect(capabilities?.filters).toContain('filter700');
  expect(JSON.stringify(capabilities).length).toBeLessThan(11_000);
});
