import { EXECUTOR_FAULT_TASK } from '@reelhost/daemon/host/executor-fault';
import { expect, it } from 'vitest';
import { media, Rig } from './rig.test-kit.js';

const registry = (...runtimes) => ({ kind: 'runtimesChanged', runtimes });
const awake = { ...media(), name: 'ffmpeg' };
const asleep = { ...awake, standby: 'stopped' };
const faulty = (name, triedAt = 1) => ({ name, tasks: { [EXECUTOR_FAULT_TASK]: { attributes: { triedAt } } } });
const host = (runtime) => new Rig().connected().answered().input(registry(runtime));
const failures = (rig) => rig.of('fail').map(({ payload }) => payload);

it('a host keeps its connection and its offer through standby, and accepts a job', () => {
  const rig = host(asleep).advance(10_000).held();
  expect(['hello', 'accept', 'drain', 'bye'].map((type) => rig.of(type).length)).toEqual([1, 1, 0, 0]);
});

it('a job is given back within seconds if its executor fails to start twice after standby', () => {
  const rig = host(asleep).held().running('op-1');
  rig.input(registry(faulty('ffmpeg'))).input(registry(faulty('ffmpeg', 2)));
  rig.input(registry(faulty('ffmpeg', 2)));
  expect(failures(rig.advance(2_000))).toMatchObject([
    { class: 'runner', code: 'executor_unavailable', retryable: true, message: expect.stringContaining('standby') },
  ]);
});

it.each([
  ['that was awake has a fault', [registry(awake), registry(faulty('ffmpeg')), registry(faulty('ffmpeg', 2))]],
  ['is still repeating a start that has failed once', [registry(faulty('ffmpeg')), registry(faulty('ffmpeg'))]],
  ['starts slowly while another one has a fault', [registry(faulty('remotion')), registry(faulty('remotion', 2))]],
])('a job still waits if an executor %s', (_, updates) => {
  const rig = host(asleep).held().running('op-1');
  for (const update of updates) rig.input(update);
  expect(failures(rig.advance(29_000))).toEqual([]);
});

it.each([
  ['an awake executor', 45, awake],
  ['an executor that has to start', 90, asleep],
])('the bridge gives up a 30 s op of %s after %i s', (_, sec, runtime) => {
  const rig = host(runtime).held().running('op-1', 'ffprobe', { timeoutSec: 30 });
  expect(rig.advance(sec * 1_000 - 500).of('op.response')).toEqual([]);
  expect(rig.advance(1_000).of('op.response')).toMatchObject([{ payload: { error: { code: 'timeout' } } }]);
});
