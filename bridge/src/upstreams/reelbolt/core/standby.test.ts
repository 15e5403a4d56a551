import { EXECUTOR_FAULT_TASK } from '@reelhost/daemon/executor-fault';
import { expect, it } from 'vitest';
import { media, Rig } from './rig.test-kit.js';

const registry = (...runtimes) => ({ kind: 'runtimesChanged', runtimes });
const awake = { ...media(), name: 'ffmpeg' };
const asleep = { ...awake, standby: 'stopped' };
const faulty = (name) => ({ name, tasks: { [EXECUTOR_FAULT_TASK]: {} } });
const host = (runtime) => new Rig().connected().answered().input(registry(runtime));
const failures = (rig) => rig.of('fail').map(({ payload }) => payload);

it('a host keeps its connection and its offer through standby, and accepts a job', () => {
  const rig = host(asleep).advance(10_000).held();
  expect(['hello', 'accept', 'drain', 'bye'].map((type) => rig.of(type).length)).toEqual([1, 1, 0, 0]);
});

it('a job goes back within seconds if its executor comes out of standby with a fault', () => {
  const rig = host(asleep).held().running('op-1');
  rig.input(registry(faulty('ffmpeg'))).input(registry(faulty('ffmpeg')));
  expect(failures(rig.advance(5_000))).toMatchObject([
    { class: 'runner', code: 'executor_unavailable', retryable: true, message: expect.stringContaining('standby') },
  ]);
});

it.each([
  ['that was awake has a fault', [registry(awake), registry(faulty('ffmpeg'))]],
  ['starts slowly while another one has a fault', [registry(faulty('remotion'))]],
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
