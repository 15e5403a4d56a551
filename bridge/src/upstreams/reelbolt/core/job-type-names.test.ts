import { expect, it } from 'vitest';
import { capabilitiesOf, unofferedOf } from './capabilities.js';
import { media, Rig } from './rig.test-kit.js';
import { statusOf } from './status.js';

const advertised = (rig: Rig) => rig.of('hello').at(-1)?.payload.capabilities.jobTypes;

it.each(['video.compile', 'media.process'])('a job named %s runs, and is stored, as video.compile', (jobType) => {
  const rig = new Rig().atReelBolt().held({ jobType }).op('op-1');
  expect(advertised(rig)).toEqual(['video.analyze.extract', 'video.compile', 'media.process']);
  expect(rig.effects.find(({ kind }) => kind === 'openSession')).toMatchObject({ task: 'reelbolt.video.compile.v1' });
  const restored = rig.reborn();
  expect(statusOf(restored.state, restored.now).jobs).toMatchObject([{ jobType: 'video.compile' }]);
});

it.each(['video.compile', 'media.process'])('a host that only analyses neither advertises nor takes %s', (jobType) => {
  const rig = new Rig()
    .brokerUp([{ tasks: { 'reelbolt.video.analyze.extract.v1': {} } }])
    .welcome()
    .assign({ jobType });
  expect(advertised(rig)).toEqual(['video.analyze.extract']);
  expect(rig.of('reject').at(-1)?.payload.reason).toBe('capability_mismatch');
});

it('an executor that registers the new name is told the task that it must register', () => {
  const renamed = { tasks: { 'reelbolt.media.process.v1': {} } };
  expect(capabilitiesOf([renamed], ['media.process']).jobTypes).toEqual([]);
  expect(unofferedOf([media(), renamed], capabilitiesOf([media(), renamed]))).toEqual([
    { task: 'reelbolt.media.process.v1', reason: 'must be named reelbolt.video.compile.v1' },
  ]);
});

it("only at another gateway than ours does the advice say that a minimum version may be ReelBolt's", () => {
  const statusAt = (gatewayKind: Rig['gatewayKind'], minAgentVersion: string) => {
    const rig = Object.assign(new Rig(), { gatewayKind }).brokerUp().welcome([], { minAgentVersion });
    return statusOf(rig.state, rig.now);
  };
  expect(statusAt('reelbolt', '0.8').fix).toContain("ReelBolt's own runner");
  expect(statusAt('reelbolt', '0.1').fix).toBeUndefined();
  expect(statusAt('reelhost', '0.8').state).toBe('update_required');
  expect(statusAt('reelhost', '0.8').fix).toBeUndefined();
});
