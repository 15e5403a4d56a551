import { raw, TaskError } from '@reelhost/sdk';
import { runTask } from '@reelhost/sdk/testing';
import { expect, test } from 'vitest';
import { jobEnvironment } from './job-values.js';

async function fill(template, ...after) {
  const handler = async (_, job) =>
    raw(JSON.stringify(await jobEnvironment({ REELHOST_USES_OLD: '7' }, { V: template }, job, '/in')));
  const outcome = await runTask(handler, {}, { units: { 'my-gpu': ['2', '0'] }, after });
  return outcome.state === 'completed' ? outcome.result : outcome.error.message;
}

test('a variable gets the units of its job, and none of another job', async () => {
  expect(await fill('{uses.my-gpu}')).toEqual({ V: '2,0', REELHOST_USES_MY_GPU: '2,0' });
});

test.each([
  ['{after.stdout}', [{ stdout: 'a\n\n' }], 'a\n'],
  ['{after.result}', [{ a: [1] }], '{"a":[1]}'],
  ['{after.result}', ['{uses.my-gpu}'], '{uses.my-gpu}'],
  ['{after.result.files.1:path}', [{ files: ['a', '-b'] }], '/in/-b'],
  ['{after.2.result.n} {after.1.state}', [null, { n: 1.5 }], '1.5 done'],
  ['{after.error.type}: {after.error}', [new TaskError('no_audio', 'silent')], 'no_audio: silent'],
  ['[{after.error}]', [1], '[]'],
])('%s is filled from %j', async (template, after, value) => {
  expect((await fill(template, ...after)).V).toBe(value);
});

test.each([
  ['{uses.cpu}', [], 'holds no named unit of cpu'],
  ['{after.2.id}', [1], 'need 2 dependencies'],
  ['{after.id}', [1, 2], 'ambiguous'],
  ['{after.result.txet}', [{ text: 'a' }], 'is missing; there is only text'],
  ['{after.result.constructor}', [{}], 'is missing'],
  ['{after.result.a}', [{ a: {} }], 'must be a string'],
  ['{after.result}', ['a\0'], 'contains NUL'],
  ['{after.result}', [new TaskError('no_audio', 'silent')], 'ended as no_audio'],
  ['{after.stdout}', [{ words: 3 }], 'it ran no command'],
  ['{after.stdout}', [{ stdout: 'a', stdoutTruncated: true }], 'is no longer kept'],
  ['{after.result.stdout}', [{ stdout: 'a', stdoutTruncated: true }], 'is incomplete'],
])('%s is refused for %j', async (template, after, text) => {
  expect(await fill(template, ...after)).toContain(text);
});
