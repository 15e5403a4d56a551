import { expect, it } from 'vitest';
import { submissionIdOf } from './broker-replies.js';

it('an op of one bridge is never the job of another bridge, whatever the names of session and op', () => {
  const ref = { jobId: 'j', epoch: 1, localId: 's', opId: 'o' };
  expect(submissionIdOf('device:a', { ...ref, jobId: 'other', epoch: 2 })).toBe(submissionIdOf('device:a', ref));
  const others = [
    submissionIdOf('device:b', ref),
    submissionIdOf('device:a', { ...ref, opId: 'p' }),
    submissionIdOf('device:a', { ...ref, localId: 's|o', opId: '' }),
    submissionIdOf('device:a', { ...ref, localId: 's', opId: '|o' }),
  ];
  expect(new Set([submissionIdOf('device:a', ref), ...others])).toHaveProperty('size', 5);
});
